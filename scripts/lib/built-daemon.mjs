// The daemon's executables, for tests that run them. Whoever starts vitest by hand after a change gets them built first: none is tried stale.
import { join } from 'node:path';
import { ensureBuilt, isBuilt } from './build.mjs';
import { withSetupLock } from './lock.mjs';
import { root } from './paths.mjs';

/** @returns {Promise<string>} the directory that holds `quorated.mjs` and `quorate.mjs` */
export async function builtDaemon() {
  const say = (line) => process.stdout.write(`setup   ${line}\n`);
  if (!(await isBuilt('@quorate/daemon'))) await withSetupLock({ say, work: () => ensureBuilt({ say, only: '@quorate/daemon' }) });
  return join(root, 'apps/daemon/dist');
}
