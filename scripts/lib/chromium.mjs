// Finds a Chromium for the browser tests. `optional-tools.mjs` decides whether a missing browser fails the run.
import { existsSync } from 'node:fs';
import { capture, which } from './exec.mjs';
import { SetupProblem } from './problem.mjs';

/** The shell first: the same engine without the window around it, which took a fifth of the processor time of a browser test. */
const names = ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome', 'google-chrome-stable'];
/** Debian has both; others only the second. */
const packages = ['chromium-headless-shell', 'chromium'];

/**
 * Finds Chromium through CHROME_PATH or the search path; as root on a Debian-like system installs it.
 *
 * @param {{ say: (line: string) => void }} options
 * @returns {Promise<string>} full path of the executable
 * @throws {SetupProblem} when there is none and it cannot be installed, saying how to
 */
export async function ensureChromium({ say }) {
  const asked = process.env.CHROME_PATH;
  if (asked !== undefined && asked !== '') {
    if (existsSync(asked)) return asked;
    throw new SetupProblem(`CHROME_PATH is set to ${asked}, which does not exist`, {
      detail: 'Unset CHROME_PATH to search for Chromium on the PATH.',
    });
  }
  const found = findOnPath();
  if (found !== undefined) return found;
  if (which('apt-get') === undefined) throw new SetupProblem('Chromium was not found', { detail: manualAdvice });
  // Its hundred shared libraries make a project-local copy a private system; installing it is the one step that wants root.
  if (process.getuid?.() !== 0)
    throw new SetupProblem('Chromium was not found, and installing it requires root', { detail: manualAdvice });
  say('Chromium is not on the PATH; installing it with apt-get');
  return installWithApt();
}

const manualAdvice =
  'Run "apt-get install --no-install-recommends chromium" as root, or set CHROME_PATH to a Chromium or Chrome executable.';

function findOnPath() {
  for (const name of names) {
    const file = which(name);
    if (file !== undefined) return file;
  }
  return undefined;
}

async function installWithApt() {
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive' };
  const update = await capture('apt-get', ['-q', 'update'], { env });
  let problem = update.status === 0 ? '' : update.stderr;
  for (const name of packages) {
    const install = await capture('apt-get', ['-q', 'install', '-y', '--no-install-recommends', name], { env });
    const file = findOnPath();
    if (install.status === 0 && file !== undefined) return file;
    problem += install.stderr;
  }
  const words = problem.trim().split('\n').slice(-6).join('\n');
  throw new SetupProblem('apt-get could not install Chromium', { detail: `${words}\n${manualAdvice}` });
}
