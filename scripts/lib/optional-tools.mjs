// Decides whether a missing test tool (Chromium, QEMU, the Linux guest) fails the run or only skips its tests.
import { which } from './exec.mjs';
import { SetupProblem } from './problem.mjs';

/** Whether setup can install system packages: it runs as root on a system with apt, and the user did not opt out. */
export function canInstallPackages() {
  return process.getuid?.() === 0 && which('apt-get') !== undefined && process.env.SKIP_SYSTEM_PACKAGES !== '1';
}

/**
 * Runs the setup step of one test tool.
 *
 * @template T
 * @param {() => Promise<T>} ensure Finds or installs the tool, and throws a SetupProblem if it cannot.
 * @param {{ isRequired: boolean, skips: string }} options `skips` names the tests that need the tool.
 * @returns {Promise<{ value?: T, skipReason?: string }>} The result of `ensure`, or a sentence that says which tests
 *   are skipped and why.
 * @throws {SetupProblem} if the tool is required and missing
 */
export async function provideTool(ensure, { isRequired, skips }) {
  try {
    return { value: await ensure() };
  } catch (error) {
    if (isRequired || !(error instanceof SetupProblem)) throw error;
    return { skipReason: `${skips} are skipped: ${error.message}. ${error.detail}`.trim() };
  }
}
