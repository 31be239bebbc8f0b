/**
 * Handles the Node.js that a release can bundle in its directory `runtime`.
 *
 * The start scripts (deploy/launch.sh) prefer the bundled Node.js of the current release. The symbolic link that
 * selects a release therefore selects its Node.js too, and a rollback restores both in one atomic step.
 */
import { existsSync } from 'node:fs';
import { cp, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { writeFileAtomic } from '@quorate/kit/atomic-file';

const RUNTIME_DIR = 'runtime';
const START_SCRIPTS = ['quorated', 'quorate'];
/** The PATH entry that deploy/launch.sh has had since 0.4.0. */
const BUNDLED_PATH_ENTRY = `$lib/${RUNTIME_DIR}`;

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

/**
 * Replaces start scripts from before 0.4.0, which ignore a bundled Node.js, with those of the release in `releaseDir`.
 *
 * @param binDir - The directory that contains the start scripts `quorated` and `quorate`.
 * @returns A function that restores the previous scripts.
 * @throws The file system's error if a script is outdated and cannot be written, as in quorate-install.service.
 */
export const updateStartScripts = async (releaseDir: string, binDir: string): Promise<() => Promise<void>> => {
  const template = await readFile(join(releaseDir, 'launch.sh'), 'utf8');
  const replaced = new Map<string, string>();
  for (const name of START_SCRIPTS) {
    const file = join(binDir, name);
    const previous = await readFile(file, 'utf8');
    if (previous.includes(BUNDLED_PATH_ENTRY)) continue;
    await writeFileAtomic(file, template.replaceAll('NAME', name), { mode: 0o755 });
    replaced.set(file, previous);
  }
  return async () => {
    for (const [file, previous] of replaced) await writeFileAtomic(file, previous, { mode: 0o755 });
  };
};
