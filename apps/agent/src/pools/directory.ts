/**
 * Implements a storage pool as a directory, and declares the driver interface for all pool types.
 *
 * A marker file identifies the directory as the pool. An unmounted file system appears as an empty directory without
 * the marker, and the driver never writes there. A volume has a temporary name that starts with a dot until it is
 * complete.
 */

import { constants } from 'node:fs';
import { link, lstat, mkdir, open, readdir, rename, rm, stat, statfs, unlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readQcow2Header } from '@quorate/core/compute/image-header';
import type { FoundVolume } from '@quorate/core/compute/pool-calls';
import type { PoolLocation } from '@quorate/core/compute/vm';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { readFileIfExists, removeFile, syncDirectory, writeFileAtomic } from '@quorate/kit/atomic-file';
import { randomHex } from '@quorate/kit/ids';

/**
 * Access to one pool on this node. All methods except `getPath`, `mark` and `unmark` throw `POOL_UNUSABLE` if the pool
 * is unavailable.
 */
export type PoolDriver = {
  /** Returns the path that QEMU opens. */
  readonly getPath: (name: string) => string;
  /**
   * Writes the marker file. Returns true if the directory was already marked for this pool. Throws `CONFLICT` if it
   * belongs to another pool.
   */
  readonly mark: () => Promise<boolean>;
  readonly unmark: () => Promise<void>;
  readonly space: () => Promise<{ readonly freeBytes: number; readonly totalBytes: number }>;
  /** Returns the sorted file names, including those of incomplete volumes. */
  readonly names: () => Promise<readonly string[]>;
  /** Returns a volume's file size in bytes, or null if the volume does not exist. */
  readonly fileSize: (name: string) => Promise<number | null>;
  /**
   * Reads a volume's header without locking the volume or opening any other file. Returns null if the name is not a
   * regular file.
   */
  readonly describe: (name: string) => Promise<FoundVolume | null>;
  /**
   * Creates a volume atomically. If the volume exists, it is kept and `fill` is not called. `fill` must flush what it
   * writes. Throws `POOL_FULL`.
   */
  readonly create: (name: string, fill: (path: string) => Promise<void>, needsBytes?: number) => Promise<void>;
  /**
   * Replaces a volume atomically with what `fill` writes to disk. A process that has the volume open keeps the old one.
   * Throws `POOL_FULL`.
   */
  readonly replace: (name: string, fill: (path: string) => Promise<void>) => Promise<void>;
  /** Provides an empty temporary file while `use` runs. Throws `POOL_FULL`. */
  readonly scratch: <T>(use: (path: string) => Promise<T>, needsBytes?: number) => Promise<T>;
  readonly remove: (name: string) => Promise<void>;
  /** Removes the incomplete volumes that a dead agent left behind. */
  readonly sweep: () => Promise<void>;
};

const MARKER_FILE = '.quorate-pool';
const INCOMPLETE_PREFIX = '.quorate-part-';
/**
 * An incomplete volume counts as abandoned after this long without a write. The time is long because another host may
 * be writing the volume, and its clock may differ.
 */
const ABANDONED_MS = 6 * 3_600_000;
/** Space reserved for running VMs. No new volume is created when less is free. */
const RESERVE_BYTES = 16 * 2 ** 20;
/** In the agent's own directory, where etcd may share the disk, the smaller of these two amounts is reserved. */
const LOCAL_RESERVE = { bytes: 2 * 2 ** 30, fraction: 0.05 };
const HEADER_BYTES = 1_024;

type DriverContext = {
  /** The agent's directory, which holds the pools that have no path. */
  readonly dir: string;
  readonly nowMs: () => number;
  /** When this agent started, in Unix milliseconds. */
  readonly agentStartMs: number;
  /** The bytes reserved for volumes that are being created, by pool name. */
  readonly pendingBytes: Map<string, number>;
};

/** Creates the driver for a directory pool. */
export const createDirectoryDriver = (
  pool: PoolLocation,
  { dir, nowMs, agentStartMs, pendingBytes }: DriverContext,
): PoolDriver => {
  const root = pool.path ?? join(dir, 'pools', pool.name);
  const getPath = (name: string): string => join(root, name);
  const readMarker = async (): Promise<string | null> => (await readFileIfExists(getPath(MARKER_FILE)))?.trim() ?? null;
  const withPoolErrors = <T>(work: () => Promise<T>): Promise<T> =>
    work().catch((error: unknown) => Promise.reject(toPoolError(error, pool.name)));
  const withPool = <T>(work: () => Promise<T>): Promise<T> =>
    withPoolErrors(async () => {
      if (pool.path === null) await mkdir(root, { recursive: true, mode: 0o700 });
      else if ((await readMarker()) !== pool.name)
        throw new AppError('POOL_UNUSABLE', {
          message: `${root} does not contain the marker file ${MARKER_FILE} of storage pool ${pool.name}; its file system may not be mounted`,
        });
      return work();
    });
  const space = async () => {
    const { bavail, blocks, bsize } = await statfs(root);
    return { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
  };
  const sweep = async (): Promise<void> => {
    // No other host writes to the agent's own directory, so every file from before this agent's start is abandoned.
    const beforeMs = pool.path === null ? agentStartMs : nowMs() - ABANDONED_MS;
    for (const name of (await readdir(root)).filter((entry) => /^\.quorate-(part|trial)-/.test(entry))) {
      const stats = await unlessMissing(lstat(getPath(name)));
      if (stats !== null && stats.mtimeMs < beforeMs) await rm(getPath(name), { force: true });
    }
  };
  const addPendingBytes = (bytes: number) => pendingBytes.set(pool.name, (pendingBytes.get(pool.name) ?? 0) + bytes);
  const scratch = async <T>(use: (path: string) => Promise<T>, needsBytes = 0): Promise<T> => {
    if (needsBytes > 0) await sweep();
    const { freeBytes, totalBytes } = await space();
    const reservedBytes =
      pool.path === null
        ? Math.max(RESERVE_BYTES, Math.min(LOCAL_RESERVE.bytes, Math.floor(totalBytes * LOCAL_RESERVE.fraction)))
        : RESERVE_BYTES;
    const requiredBytes =
      needsBytes === 0 ? RESERVE_BYTES : needsBytes + reservedBytes + (pendingBytes.get(pool.name) ?? 0);
    if (freeBytes < requiredBytes)
      throw new AppError('POOL_FULL', {
        message: `storage pool ${pool.name} has ${formatBytes(freeBytes)} free, but this operation requires ${formatBytes(requiredBytes)}`,
      });
    addPendingBytes(needsBytes);
    const path = getPath(INCOMPLETE_PREFIX + randomHex(8));
    try {
      await writeFile(path, '', { flag: 'wx', mode: 0o600 });
      return await use(path);
    } finally {
      addPendingBytes(-needsBytes);
      await unlessMissing(unlink(path));
    }
  };
  return {
    getPath,
    mark: () =>
      withPoolErrors(async () => {
        if (!(await unlessMissing(stat(root)))?.isDirectory())
          throw new AppError('POOL_UNUSABLE', { message: `directory ${root} does not exist` });
        const owner = await readMarker();
        if (owner !== null && owner !== pool.name)
          throw new AppError('CONFLICT', {
            message: `${root} is already used by storage pool ${owner.slice(0, 40)}`,
            hint: `Choose another directory. If the pool that used this directory no longer exists, delete ${MARKER_FILE} from the directory.`,
          });
        // If the marker already exists, opening it verifies that the pool is writable.
        await (owner === null
          ? writeFileAtomic(getPath(MARKER_FILE), `${pool.name}\n`, { mode: 0o644 })
          : writeFile(getPath(MARKER_FILE), '', { flag: 'a' }));
        return owner !== null;
      }),
    unmark: () =>
      withPoolErrors(async () => ((await readMarker()) === pool.name ? removeFile(getPath(MARKER_FILE)) : undefined)),
    space: () => withPool(space),
    names: () =>
      withPool(async () =>
        (await readdir(root, { withFileTypes: true }))
          .flatMap((entry) => (entry.isDirectory() ? [] : [entry.name]))
          .sort(),
      ),
    fileSize: (name) =>
      withPool(async () => {
        const stats = await unlessMissing(lstat(getPath(name)));
        if (stats === null || stats.isFile()) return stats?.size ?? null;
        throw new AppError('POOL_UNUSABLE', {
          message: `${getPath(name)} is not a regular file`,
          hint: 'Delete this path manually. Quorate does not follow symbolic links in a storage pool.',
        });
      }),
    describe: (name) => describeFile(getPath(name), name),
    create: (name, fill, needsBytes) =>
      withPool(async () => {
        if ((await unlessMissing(lstat(getPath(name)))) !== null) return;
        await scratch((path) => fill(path).then(() => publishFile(path, getPath(name))), needsBytes);
        await syncDirectory(root);
      }),
    replace: (name, fill) =>
      withPool(async () => {
        await scratch((path) => fill(path).then(() => rename(path, getPath(name))));
        await syncDirectory(root);
      }),
    scratch: (use, needsBytes) => withPool(() => scratch(use, needsBytes)),
    // When a pool is rejected, its marker may be removed before its probe file, so probe files skip the marker check.
    remove: (name) => (name.startsWith('.quorate-trial-') ? withPoolErrors : withPool)(() => removeFile(getPath(name))),
    sweep: () => withPool(sweep),
  };
};

const getErrorCode = (error: unknown): unknown => (error instanceof Error && 'code' in error ? error.code : null);

const unlessMissing = <T>(operation: Promise<T>): Promise<T | null> =>
  operation.catch((error: unknown) => (getErrorCode(error) === 'ENOENT' ? null : Promise.reject(error)));

/**
 * Gives a file its final name without overwriting an existing file. A hard link does that atomically. On a file system
 * without hard links, the fallback is a check followed by a rename.
 */
const publishFile = async (from: string, to: string): Promise<void> => {
  try {
    await link(from, to);
  } catch (error) {
    if (getErrorCode(error) === 'EEXIST') return;
    if (!['EPERM', 'ENOTSUP', 'ENOSYS'].includes(String(getErrorCode(error)))) throw error;
    if ((await unlessMissing(lstat(to))) === null) await rename(from, to);
  }
};

const describeFile = async (path: string, name: string): Promise<FoundVolume | null> => {
  const stats = await lstat(path).catch(() => null);
  if (stats?.isFile() !== true) return null;
  const sizeBytes = stats.blocks * 512;
  // O_NONBLOCK is needed because the file may have been replaced with a FIFO since the check.
  const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW).catch(() => null);
  const unreadable = { name, format: null, sizeBytes, virtualBytes: null, base: null };
  if (file === null) return unreadable;
  const read = async (offset: number, bytes: number): Promise<Buffer> => {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(bytes), 0, bytes, Math.min(offset, stats.size));
    return buffer.subarray(0, bytesRead);
  };
  try {
    const header = readQcow2Header(await read(0, HEADER_BYTES));
    if (header === null) return { name, format: 'raw', sizeBytes, virtualBytes: stats.size, base: null };
    const base = header.backing === null ? null : (await read(header.backing.offset, header.backing.bytes)).toString();
    return { name, format: 'qcow2', sizeBytes, virtualBytes: header.virtualBytes, base };
  } catch {
    return unreadable;
  } finally {
    await file.close();
  }
};

/** Converts a system call error to `POOL_FULL` or `POOL_UNUSABLE`. Other errors are returned unchanged. */
const toPoolError = (error: unknown, pool: string): unknown => {
  if (isAppError(error) || !(error instanceof Error) || !('syscall' in error)) return error;
  if (getErrorCode(error) === 'ENOSPC' || getErrorCode(error) === 'EDQUOT')
    return new AppError('POOL_FULL', { message: `storage pool ${pool} is full`, cause: error });
  const hint =
    'The systemd unit restricts where Quorate can write. Use "systemctl edit" to add this directory to ReadWritePaths=, then restart the service.';
  return new AppError('POOL_UNUSABLE', {
    message: `cannot use storage pool ${pool}: ${error.message}`,
    ...(getErrorCode(error) === 'EROFS' ? { hint } : {}),
  });
};
