// Finds a Chromium for the browser tests. `optional-tools.mjs` decides whether a missing browser fails the run.
import { existsSync } from 'node:fs';
import { which } from './exec.mjs';
import { canInstallPackages } from './optional-tools.mjs';
import { SetupProblem } from './problem.mjs';
import { installPackages } from './system-packages.mjs';

/**
 * The headless shell is preferred. It has the same engine without the window, which costs a fifth of a browser test's
 * CPU time.
 */
const names = ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome', 'google-chrome-stable'];
/** Debian has both packages. Other distributions have only the second. */
const packages = ['chromium-headless-shell', 'chromium'];

/**
 * Finds Chromium through CHROME_PATH or the PATH. As root on a system with apt, installs Chromium if it is missing.
 *
 * @param {{ log: (line: string) => void }} options
 * @returns {Promise<string>} The absolute path of the executable.
 * @throws {SetupProblem} with installation advice, if Chromium is missing and cannot be installed
 */
export async function ensureChromium({ log }) {
  const configuredPath = process.env.CHROME_PATH;
  if (configuredPath !== undefined && configuredPath !== '') {
    if (existsSync(configuredPath)) return configuredPath;
    throw new SetupProblem(`CHROME_PATH is set to ${configuredPath}, which does not exist`, {
      detail: 'Unset CHROME_PATH to search for Chromium on the PATH.',
    });
  }
  const found = findOnPath();
  if (found !== undefined) return found;
  // Chromium needs about a hundred shared libraries, so a project-local copy is impractical.
  if (!canInstallPackages()) throw new SetupProblem('Chromium was not found', { detail: manualAdvice });
  let aptError = '';
  for (const name of packages) {
    aptError = await installPackages([name], { log });
    const installed = findOnPath();
    if (installed !== undefined) return installed;
  }
  throw new SetupProblem('apt-get could not install Chromium', { detail: `${aptError}\n${manualAdvice}` });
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
