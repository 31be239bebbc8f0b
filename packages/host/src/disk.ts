import { randomBytes } from 'node:crypto';
import { access, constants, open, realpath, rm, stat, statfs } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { percentile } from './percentile';

/** What etcd's log does for each batch: one page appended, then flushed. */
const BLOCK_BYTES = 4_096;

export type FsyncLatency = { readonly p50Ms: number; readonly p99Ms: number; readonly samples: number };

/** Milliseconds that appending 4 KiB and fdatasync take in a directory. The file is removed afterwards. Throws DATA_DIR_CORRUPT when the directory cannot be written. */
export const measureFsync = async (
  dir: string,
  options: { readonly samples?: number; readonly signal?: AbortSignal } = {},
): Promise<FsyncLatency> => {
  const { samples = 30, signal } = options;
  const path = join(dir, `.fsync-${process.pid}-${randomBytes(6).toString('hex')}.tmp`);
  const block = randomBytes(BLOCK_BYTES);
  const took: number[] = [];
  try {
    const file = await open(path, 'wx', 0o600);
    try {
      for (let i = 0; i < samples; i += 1) {
        signal?.throwIfAborted();
        const startedAt = performance.now();
        await file.write(block);
        await file.datasync();
        took.push(performance.now() - startedAt);
      }
    } finally {
      await file.close();
      await rm(path, { force: true });
    }
  } catch (error) {
    signal?.throwIfAborted();
    throw new AppError('DATA_DIR_CORRUPT', {
      message: `cannot write to ${dir}`,
      hint: 'Check that the directory exists, is writable and has free space.',
      cause: error,
      data: { dir },
    });
  }
  return { p50Ms: percentile(took, 0.5), p99Ms: percentile(took, 0.99), samples };
};

/** Bytes that an unprivileged process may still write on the file system of a directory. */
export const freeBytes = async (dir: string): Promise<number> => {
  const stats = await statfs(dir);
  return stats.bavail * stats.bsize;
};

/** The directory itself, or the nearest one above it that exists: the disk on which it would be made. Changes nothing. */
export const nearestDirectory = async (path: string): Promise<string> => {
  const found = await stat(path).catch(() => null);
  if (found?.isDirectory() || dirname(path) === path) return path;
  return nearestDirectory(dirname(path));
};

/** Whether a directory lies on another file system than the system itself. Throws while it is not there. */
export const isOnOwnDisk = async (dir: string): Promise<boolean> => !(await isSameFileSystem(dir, '/'));

/**
 * The mount point of the file system that holds `path`, or that would hold it if it were created. Follows symbolic links.
 * A bind mount of the same file system is not a mount point here, so the result is the same inside a systemd sandbox.
 */
export const mountPointOf = async (path: string): Promise<string> => {
  let dir = await realpath(await nearestDirectory(path));
  while (dirname(dir) !== dir && (await isSameFileSystem(dir, dirname(dir)))) dir = dirname(dir);
  return dir;
};

/** Whether both (existing) paths lie on one file system. */
export const isSameFileSystem = async (one: string, other: string): Promise<boolean> =>
  (await stat(one)).dev === (await stat(other)).dev;

/** How much room the disk of a directory has. A read-only one is told by what the system says to somebody who wants to write. */
export const lookAtDisk = async (dir: string) => {
  const [{ bavail, bsize, blocks, ffree, files }, { dev }] = await Promise.all([statfs(dir), stat(dir)]);
  const refusal = await access(dir, constants.W_OK).then(
    () => null,
    (error: NodeJS.ErrnoException) => error.code,
  );
  // Some file systems do not count files.
  return {
    device: dev,
    totalBytes: blocks * bsize,
    freeBytes: bavail * bsize,
    freeFiles: files === 0 ? null : ffree,
    isReadOnly: refusal === 'EROFS',
  };
};
