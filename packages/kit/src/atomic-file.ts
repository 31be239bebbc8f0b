// Crash-safe file operations: atomic replacement, durable removal, and reads that tolerate a missing file.

import { randomBytes } from 'node:crypto';
import { basename, dirname, join } from 'node:path';
import { open, readdir, readFile, rename, rm, stat } from './isolated-fs';

/** A temporary file older than this is considered abandoned, even if a running process has reused its PID. */
const STALE_AFTER_MS = 10 * 60_000;

/**
 * Replaces a file atomically. Readers see either the old or the new content, even after a power failure, and the
 * content is on disk when the promise resolves.
 *
 * If the write fails, the old file is unchanged and the temporary file is removed. Temporary files that crashed writers
 * of the same file left behind are also removed. The default mode is 0600. File system errors are thrown unchanged.
 */
export const writeFileAtomic = async (
  path: string,
  data: string | Uint8Array,
  options: { readonly mode?: number } = {},
): Promise<void> => {
  const directory = dirname(path);
  await removeStaleTemporaries(directory, basename(path));
  const temporary = join(directory, `.${basename(path)}.${process.pid}.${randomBytes(6).toString('hex')}.tmp`);
  try {
    const file = await open(temporary, 'wx', options.mode ?? 0o600);
    try {
      // The umask applies to the mode of `open`, but not to `chmod`.
      await Promise.all([file.chmod(options.mode ?? 0o600), file.writeFile(data)]);
      await file.sync();
    } finally {
      await file.close();
    }
    await rename(temporary, path);
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  }
  await syncDirectory(directory);
};

/**
 * Calls `writeFileAtomic` for all files concurrently, so that the disk can combine the flushes. If a write fails, the
 * function waits for the other writes to finish before it throws.
 */
export const writeFilesAtomic = async (files: readonly (readonly [path: string, text: string])[]): Promise<void> => {
  const writes = files.map(([path, text]) => writeFileAtomic(path, text));
  await Promise.allSettled(writes);
  await Promise.all(writes);
};

/** Removes a file and syncs its directory. A missing file is not an error. */
export const removeFile = async (path: string): Promise<void> => {
  await rm(path, { force: true });
  await syncDirectory(dirname(path)).catch(ignoreMissing);
};

/** Returns false only if the path does not exist. Every other error, such as a failing disk, is thrown. */
export const pathExists = async (path: string): Promise<boolean> => (await stat(path).catch(ignoreMissing)) !== null;

/** Reads a UTF-8 file. Returns null if the file or its directory does not exist. */
export const readFileIfExists = async (path: string): Promise<string | null> =>
  (await readBytesIfExists(path))?.toString('utf8') ?? null;

/** Reads a binary file. Returns null if the file or its directory does not exist. */
export const readBytesIfExists = async (path: string): Promise<Buffer | null> => {
  try {
    return await readFile(path);
  } catch (error) {
    return ignoreMissing(error);
  }
};

/** Flushes a directory to disk, which makes the creation, renaming and removal of its entries durable. */
export const syncDirectory = async (directory: string): Promise<void> => {
  const handle = await open(directory, 'r');
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
};

/**
 * A handler for `catch` that returns null if a path does not exist. It throws every other error, so that a failing disk
 * or a missing permission is never taken for a missing file.
 */
export const ignoreMissing = (error: unknown): null => {
  if (!(error instanceof Error && 'code' in error && error.code === 'ENOENT')) throw error;
  return null;
};

const removeStaleTemporaries = async (directory: string, name: string): Promise<void> => {
  for (const entry of await readdir(directory)) {
    const pid = parseTemporaryFilePid(entry, name);
    if (pid === null) continue;
    const temporary = join(directory, entry);
    const ageMs = await stat(temporary).then(
      (stats) => Date.now() - stats.mtimeMs,
      () => 0,
    );
    if (ageMs > STALE_AFTER_MS || !isRunning(pid)) await rm(temporary, { force: true });
  }
};

const parseTemporaryFilePid = (entry: string, name: string): number | null => {
  if (!entry.startsWith(`.${name}.`)) return null;
  const match = /^(\d+)\.[0-9a-f]{12}\.tmp$/.exec(entry.slice(name.length + 2));
  return match === null ? null : Number(match[1]);
};

const isRunning = (pid: number): boolean => {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    // EPERM means that the process exists but belongs to another user.
    return error instanceof Error && 'code' in error && error.code === 'EPERM';
  }
};
