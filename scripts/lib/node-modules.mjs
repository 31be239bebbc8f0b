// Installs node modules from the lock file when what is on disk does not match it.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { capture, which } from './exec.mjs';
import { root } from './paths.mjs';
import { SetupProblem } from './problem.mjs';

const lockFile = join(root, 'package-lock.json');
const recordFile = join(root, 'node_modules', '.package-lock.json');

/**
 * Makes node_modules what the lock file says, and checks that it is.
 *
 * It is `npm install` and not `npm ci` on purpose: npm ci refuses a lock file without the prebuilt programs of platforms that a registry
 * does not carry. `--no-save` leaves the lock file alone, and the comparison afterwards is what npm ci would have promised.
 * Install scripts never run: every native program among the dependencies comes prebuilt, so nothing needs them.
 *
 * @param {{ say: (line: string) => void }} options
 * @throws {SetupProblem} with npm's own last words
 */
export async function ensureNodeModules({ say }) {
  const reason = staleReason();
  if (reason === undefined) return;
  say(`${reason}; installing from the lock file`);
  // The lock file names exact versions, so npm need not ask for newer lists of them than it has in its cache: a quarter of the work. Where a list is
  // older than the version, npm fails, or leaves the module out if it is optional.
  let installed = await install(['--prefer-offline']);
  if (installed.status !== 0 || lacksProgram()) installed = await install([]);
  if (installed.status !== 0)
    throw new SetupProblem('npm failed to install the dependencies', {
      detail: (installed.stderr || installed.stdout).trim().split('\n').slice(-12).join('\n'),
    });
  const left = staleReason();
  if (left !== undefined)
    throw new SetupProblem(`npm finished, but ${left}`, { detail: 'Remove node_modules and try again.' });
}

function install(more) {
  const [file, ...first] = npmCommand();
  return capture(file, [
    ...first,
    'install',
    '--no-save',
    '--ignore-scripts',
    '--include=dev',
    '--no-audit',
    '--no-fund',
    '--loglevel=error',
    ...more,
  ]);
}

/** npm records what it installed in node_modules/.package-lock.json; packages for other platforms are absent there, rightly. */
function staleReason() {
  if (!existsSync(recordFile)) return 'dependencies are not installed';
  const wanted = readPackages(lockFile);
  const installed = readPackages(recordFile);
  for (const [path, entry] of Object.entries(wanted)) {
    if (path === '' || entry.link || !path.includes('node_modules/')) continue;
    const found = installed[path];
    if (
      found === undefined
        ? !entry.optional && !entry.peer
        : found.version !== entry.version || found.integrity !== entry.integrity
    ) {
      return `${path} does not match the lock file`;
    }
  }
  const extra = Object.keys(installed).find((path) => wanted[path] === undefined && !installed[path].optional);
  return extra === undefined ? undefined : `${extra} is not in the lock file`;
}

/** Whether a prebuilt program for this machine is absent. Those for musl are not looked at: most machines have no use for them. */
function lacksProgram() {
  const installed = readPackages(recordFile);
  const isForHere = ({ optional, os, cpu, libc }) =>
    optional && os?.includes(process.platform) && cpu?.includes(process.arch) && !libc?.includes('musl');
  return Object.entries(readPackages(lockFile)).some(
    ([path, entry]) => isForHere(entry) && installed[path] === undefined,
  );
}

function readPackages(file) {
  return JSON.parse(readFileSync(file, 'utf8')).packages;
}

/**
 * Finds the npm that started this script, or else the one on the PATH.
 *
 * @returns {string[]} The executable and its first arguments.
 * @throws {SetupProblem} if npm is not installed
 */
export function npmCommand() {
  const running = process.env.npm_execpath;
  if (running?.endsWith('npm-cli.js')) return [process.execPath, running];
  if (which('npm') === undefined)
    throw new SetupProblem('npm was not found on the PATH', {
      detail: 'Install Node.js 20.19 or newer, which includes npm.',
    });
  return ['npm'];
}
