// Builds the executables for tests that run them, so that a test never runs stale code when vitest is started directly.
import { join } from 'node:path';
import { ensureBuilt, isBuilt } from './build.mjs';
import { withSetupLock } from './lock.mjs';
import { root } from './paths.mjs';

/**
 * Builds the daemon and the CLI if their output is out of date.
 *
 * @returns {Promise<{ quorated: string, quorate: string }>} The absolute paths of the two executables.
 * @throws {SetupProblem} if a build fails.
 */
export async function builtExecutables() {
  const log = (line) => process.stdout.write(`setup   ${line}\n`);
  for (const only of ['@quorate/daemon', '@quorate/cli']) {
    if (!(await isBuilt(only))) await withSetupLock({ log, work: () => ensureBuilt({ log, only }) });
  }
  return { quorated: join(root, 'apps/daemon/dist/quorated.mjs'), quorate: join(root, 'apps/cli/dist/quorate.mjs') };
}
