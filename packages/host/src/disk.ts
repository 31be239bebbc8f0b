// Measures the latency and free space of file systems, and detects hung disks, for preflight checks and health checks.

import { randomBytes } from 'node:crypto';
import { constants, readdirSync } from 'node:fs';
import { utimes } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { tryOrNull } from '@quorate/core/errors/attempt';
import type { Clock } from '@quorate/kit/clock';
import { access, nullUnlessHung, open, realpath, rm, stat, statfs } from '@quorate/kit/isolated-fs';
import { readProcessState } from '@quorate/kit/process-info';
import { percentile } from './percentile';

/** Imitates etcd's write-ahead log, which appends about one page per batch and then flushes. */
const BLOCK_BYTES = 4_096;

export type FsyncLatency = { readonly p50Ms: number; readonly p99Ms: number; readonly samples: number };

/**
 * Measures how long it takes to append 4 KiB and call fdatasync in a directory. The temporary file is removed.
 *
 * @throws AppError `DATA_DIR_CORRUPT` if the directory is not writable.
 */
export const measureFsync = async (
  dir: string,
  options: { readonly samples?: number; readonly signal?: AbortSignal } = {},
): Promise<FsyncLatency> => {
  const { samples = 30, signal } = options;
  const path = join(dir, `.fsync-${process.pid}-${randomBytes(6).toString('hex')}.tmp`);
  const block = randomBytes(BLOCK_BYTES);
  const durationsMs: number[] = [];
  try {
    const file = await open(path, 'wx', 0o600);
    try {
      for (let i = 0; i < samples; i += 1) {
        signal?.throwIfAborted();
        const startedAt = performance.now();
        await file.write(block);
        await file.datasync();
        durationsMs.push(performance.now() - startedAt);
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
  return { p50Ms: percentile(durationsMs, 0.5), p99Ms: percentile(durationsMs, 0.99), samples };
};

/** Returns the number of bytes that an unprivileged process can still write to the file system of a directory. */
export const freeBytes = async (dir: string): Promise<number> => {
  const stats = await statfs(dir);
  return stats.bavail * stats.bsize;
};

/**
 * Returns the path if it is an existing directory, and otherwise its nearest existing ancestor, which is on the file
 * system where the path would be created.
 */
export const nearestDirectory = async (path: string): Promise<string> => {
  const stats = await stat(path).catch(nullUnlessHung);
  if (stats?.isDirectory() || dirname(path) === path) return path;
  return nearestDirectory(dirname(path));
};

/** Returns true if a directory is not on the root file system. Throws if the directory does not exist. */
export const isOnSeparateFileSystem = async (dir: string): Promise<boolean> => !(await isSameFileSystem(dir, '/'));

/**
 * Returns the mount point of the file system that holds `path`, or that would hold it if it were created. Symbolic
 * links are followed. A bind mount of the same file system does not count as a mount point, so the result is the same
 * inside a systemd sandbox.
 */
export const findMountPoint = async (path: string): Promise<string> => {
  let dir = await realpath(await nearestDirectory(path));
  while (dirname(dir) !== dir && (await isSameFileSystem(dir, dirname(dir)))) dir = dirname(dir);
  return dir;
};

export const isSameFileSystem = async (a: string, b: string): Promise<boolean> =>
  (await stat(a)).dev === (await stat(b)).dev;

/** Returns the size, free space and free inodes of a directory's file system, and whether it is mounted read-only. */
export const inspectDisk = async (dir: string) => {
  const [{ bavail, bsize, blocks, ffree, files }, { dev }] = await Promise.all([statfs(dir), stat(dir)]);
  const accessErrorCode = await access(dir, constants.W_OK).then(
    () => null,
    (error: NodeJS.ErrnoException) => error.code,
  );
  // Some file systems do not report inode counts. `freeFiles` is null for those.
  return {
    device: dev,
    totalBytes: blocks * bsize,
    freeBytes: bavail * bsize,
    freeFiles: files === 0 ? null : ffree,
    isReadOnly: accessErrorCode === 'EROFS',
  };
};

/** A busy disk can delay a flush for some seconds. This is just below two intervals of the slowest caller. */
const DISK_HUNG_MS = 9_500;
/** A longer time between two probes means that this process did not run, which says nothing about the disk. */
const MAX_PROBE_GAP_MS = 5_500;

/**
 * Creates a detector for a disk that no longer completes writes. It changes the times of a directory and flushes them,
 * which needs no file and no free space. At most one write is in progress, and a write that fails is no hang.
 *
 * A write is also late if the process gets no CPU time or its thread pool is full. The detector therefore counts only
 * the time in which one system call is pending and a thread waits for a disk.
 */
export const createHangDetector = (
  dir: string,
  clock: Pick<Clock, 'monotonic' | 'now'>,
  isWaitingForDisk = hasUninterruptibleThread,
) => {
  let isWriting = false;
  let waitedMs = 0;
  let probedAtMs = 0;
  const track = <T>(call: Promise<T>): Promise<T> =>
    call.finally(() => {
      waitedMs = 0;
    });
  const write = async (): Promise<void> => {
    const now = new Date(clock.now());
    await track(utimes(dir, now, now));
    const handle = await track(open(dir, 'r'));
    try {
      await track(handle.sync());
    } finally {
      await track(handle.close());
    }
  };
  return {
    /** Starts a write unless one is in progress. Call it at least every five seconds. */
    probe: (): void => {
      const gapMs = Math.min(clock.monotonic() - probedAtMs, MAX_PROBE_GAP_MS);
      probedAtMs = clock.monotonic();
      if (isWriting) {
        waitedMs = isWaitingForDisk() ? waitedMs + gapMs : 0;
        return;
      }
      isWriting = true;
      void write()
        .catch(() => undefined)
        .then(() => {
          isWriting = false;
        });
    },
    isHung: (): boolean => waitedMs >= DISK_HUNG_MS,
  };
};

/** Returns true if a thread of this process is in the state D, or if the system does not report the states. */
const hasUninterruptibleThread = (): boolean =>
  tryOrNull(() => readdirSync('/proc/self/task'))?.some((id) => readProcessState(`self/task/${id}`) === 'D') ?? true;
