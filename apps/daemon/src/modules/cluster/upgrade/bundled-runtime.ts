/**
 * Handles the Node.js that a release can bundle in its directory `runtime`.
 *
 * The start scripts (deploy/launch.sh) prefer the bundled Node.js of the current release. The symbolic link that
 * selects a release therefore selects its Node.js too, and a rollback restores both in one atomic step.
 */
import { existsSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';

const RUNTIME_DIR = 'runtime';

/** Returns the path of the Node.js executable that the release in `releaseDir` bundles, or null if it has none. */
export const findBundledNode = (releaseDir: string): string | null => {
  const node = join(releaseDir, RUNTIME_DIR, 'node');
  return existsSync(node) ? node : null;
};

/**
 * Copies the bundled Node.js of the current release, if any, into a new release that has none.
 *
 * Otherwise the new release would fall back to the Node.js that the host was first installed with, which can be much
 * older.
 */
export const inheritRuntime = async (currentDir: string, newDir: string): Promise<void> => {
  if (findBundledNode(currentDir) === null) return;
  await cp(join(currentDir, RUNTIME_DIR), join(newDir, RUNTIME_DIR), { recursive: true });
};
