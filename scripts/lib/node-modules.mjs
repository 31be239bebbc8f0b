// Installs the npm dependencies if node_modules does not match the lock file.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { capture, which } from './exec.mjs';
import { root } from './paths.mjs';
import { SetupProblem } from './problem.mjs';

const lockFile = join(root, 'package-lock.json');
const recordFile = join(root, 'node_modules', '.package-lock.json');

/**
 * Updates node_modules to match the lock file, and verifies the result.
 *
 * This uses `npm install`, because `npm ci` rejects a lock file that lacks the prebuilt binaries of platforms that a
 * registry does not serve. `--no-save` leaves the lock file unchanged, and the final comparison gives the same
 * guarantee as `npm ci`. Install scripts are disabled, because all native dependencies are prebuilt.
 *
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} with the end of npm's output
 */
export async function ensureNodeModules({ log }) {
  const reason = staleReason();
  if (reason === undefined) return;
  log(`${reason}; installing from the lock file`);
  // The lock file has exact versions, so npm's cached metadata is usually enough, which saves a quarter of the work. If
  // the cached metadata predates a version, npm fails or omits an optional package, so the install is retried online.
  let installed = await install(['--prefer-offline']);
  if (installed.status !== 0 || lacksPrebuiltBinary()) installed = await install([]);
  if (installed.status !== 0)
    throw new SetupProblem('npm failed to install the dependencies', {
      detail: (installed.stderr || installed.stdout).trim().split('\n').slice(-12).join('\n'),
    });
  const remainingProblem = staleReason();
  if (remainingProblem !== undefined)
    throw new SetupProblem(`npm finished, but ${remainingProblem}`, { detail: 'Remove node_modules and try again.' });
}

function install(extraArgs) {
  const [file, ...prefixArgs] = npmCommand();
  return capture(file, [
    ...prefixArgs,
    'install',
    '--no-save',
    '--ignore-scripts',
    '--include=dev',
    '--no-audit',
    '--no-fund',
    '--loglevel=error',
    ...extraArgs,
  ]);
}

/**
 * Returns why node_modules is out of date, or undefined if it is current. npm records the installed packages in
 * node_modules/.package-lock.json, where optional packages for other platforms are expected to be absent.
 */
function staleReason() {
  if (!existsSync(recordFile)) return 'dependencies are not installed';
  const lockedPackages = readPackages(lockFile);
  const installed = readPackages(recordFile);
  for (const [path, entry] of Object.entries(lockedPackages)) {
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
  const extra = Object.keys(installed).find((path) => lockedPackages[path] === undefined && !installed[path].optional);
  return extra === undefined ? undefined : `${extra} is not in the lock file`;
}

/**
 * Returns true if a prebuilt binary for this platform is missing. Builds for musl are ignored, because most hosts do
 * not need them.
 */
function lacksPrebuiltBinary() {
  const installed = readPackages(recordFile);
  const isForThisPlatform = ({ optional, os, cpu, libc }) =>
    optional && os?.includes(process.platform) && cpu?.includes(process.arch) && !libc?.includes('musl');
  return Object.entries(readPackages(lockFile)).some(
    ([path, entry]) => isForThisPlatform(entry) && installed[path] === undefined,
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
      detail: 'Install Node.js 26 or newer, which includes npm.',
    });
  return ['npm'];
}
