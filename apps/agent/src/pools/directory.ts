/**
 * A pool that is a directory, behind what every type of pool has to do. It is known by a mark that lies in it: a mount that is away shows an empty directory
 * without one, and that is never written to. What is being made has a name that begins with a dot, until it is whole.
 */

import { constants } from 'node:fs';
import { link, lstat, mkdir, open, readdir, rename, rm, stat, statfs, unlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readQcow2Header } from '@quorate/core/compute/image-header';
import type { FoundVolume } from '@quorate/core/compute/pool-calls';
import type { PoolPlace } from '@quorate/core/compute/vm';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { readFileIfExists, removeFile, syncDirectory, writeFileAtomic } from '@quorate/kit/atomic-file';
import { randomHex } from '@quorate/kit/ids';

/** One pool on this node. All but `pathOf`, `mark` and `unmark` throw POOL_UNUSABLE when it is not there. */
export type PoolDriver = {
  /** What QEMU opens. */
  readonly pathOf: (name: string) => string;
  /** True when it had been this pool's before. Throws CONFLICT when it is another's. */
  readonly mark: () => Promise<boolean>;
  readonly unmark: () => Promise<void>;
  readonly space: () => Promise<{ readonly freeBytes: number; readonly totalBytes: number }>;
  /** In order, those that are being made included. */
  readonly names: () => Promise<readonly string[]>;
  /** Null: it is not there. */
  readonly lengthOf: (name: string) => Promise<number | null>;
  /** Takes no lock and opens no other file. Null: it is no volume. */
  readonly describe: (name: string) => Promise<FoundVolume | null>;
  /** The volume is there whole, or not at all; one that is there stays, and `fill` is not called. `fill` has what it writes on disk. Throws POOL_FULL. */
  readonly make: (name: string, fill: (path: string) => Promise<void>, needsBytes?: number) => Promise<void>;
  /** Replaces a volume atomically with what `fill` writes to disk. A process that has it open keeps the old one. Throws POOL_FULL. */
  readonly replace: (name: string, fill: (path: string) => Promise<void>) => Promise<void>;
  /** An empty volume without a name, for as long as `use` runs. Throws POOL_FULL. */
  readonly scratch: <T>(use: (path: string) => Promise<T>, needsBytes?: number) => Promise<T>;
  readonly remove: (name: string) => Promise<void>;
  /** Removes what an agent that died was making. */
  readonly sweep: () => Promise<void>;
};

const MARK = '.quorate-pool';
const UNFINISHED = '.quorate-part-';
/** Nobody has written to it for so long; another host may be at work, and its clock may differ. */
const ABANDONED_MS = 6 * 3_600_000;
/** Left to the machines that run: nothing new is begun below it. */
const RESERVE_BYTES = 16 * 2 ** 20;
/** The smaller of the two, where etcd may lie on the same disk. */
const OWN_RESERVE = { bytes: 2 * 2 ** 30, part: 0.05 };
const HEAD_BYTES = 1_024;

type Around = {
  /** The agent's, for a pool without a path. */
  readonly dir: string;
  readonly nowMs: () => number;
  /** When this agent began. */
  readonly sinceMs: number;
  /** By pool: bytes that what is being made is going to take. */
  readonly promised: Map<string, number>;
};

export const directoryPool = (pool: PoolPlace, { dir, nowMs, sinceMs, promised }: Around): PoolDriver => {
  const root = pool.path ?? join(dir, 'pools', pool.name);
  const pathOf = (name: string): string => join(root, name);
  const owner = async (): Promise<string | null> => (await readFileIfExists(pathOf(MARK)))?.trim() ?? null;
  const told = <T>(work: () => Promise<T>): Promise<T> =>
    work().catch((error: unknown) => Promise.reject(troubleOf(error, pool.name)));
  const within = <T>(work: () => Promise<T>): Promise<T> =>
    told(async () => {
      if (pool.path === null) await mkdir(root, { recursive: true, mode: 0o700 });
      else if ((await owner()) !== pool.name)
        throw new AppError('POOL_UNUSABLE', {
          message: `${root} does not contain the marker file ${MARK} of storage pool ${pool.name}; its file system may not be mounted`,
        });
      return work();
    });
  const space = async () => {
    const { bavail, blocks, bsize } = await statfs(root);
    return { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
  };
  const sweep = async (): Promise<void> => {
    // No other host writes below the data of this one.
    const beforeMs = pool.path === null ? sinceMs : nowMs() - ABANDONED_MS;
    for (const name of (await readdir(root)).filter((one) => /^\.quorate-(part|trial)-/.test(one))) {
      const found = await unlessMissing(lstat(pathOf(name)));
      if (found !== null && found.mtimeMs < beforeMs) await rm(pathOf(name), { force: true });
    }
  };
  const promise = (bytes: number) => promised.set(pool.name, (promised.get(pool.name) ?? 0) + bytes);
  const scratch = async <T>(use: (path: string) => Promise<T>, needsBytes = 0): Promise<T> => {
    if (needsBytes > 0) await sweep();
    const { freeBytes, totalBytes } = await space();
    const spare =
      pool.path === null
        ? Math.max(RESERVE_BYTES, Math.min(OWN_RESERVE.bytes, Math.floor(totalBytes * OWN_RESERVE.part)))
        : RESERVE_BYTES;
    const takes = needsBytes === 0 ? RESERVE_BYTES : needsBytes + spare + (promised.get(pool.name) ?? 0);
    if (freeBytes < takes)
      throw new AppError('POOL_FULL', {
        message: `storage pool ${pool.name} has ${formatBytes(freeBytes)} free, but this operation requires ${formatBytes(takes)}`,
      });
    promise(needsBytes);
    const path = pathOf(UNFINISHED + randomHex(8));
    try {
      await writeFile(path, '', { flag: 'wx', mode: 0o600 });
      return await use(path);
    } finally {
      promise(-needsBytes);
      await unlessMissing(unlink(path));
    }
  };
  return {
    pathOf,
    mark: () =>
      told(async () => {
        if (!(await unlessMissing(stat(root)))?.isDirectory())
          throw new AppError('POOL_UNUSABLE', { message: `directory ${root} does not exist` });
        const before = await owner();
        if (before !== null && before !== pool.name)
          throw new AppError('CONFLICT', {
            message: `${root} is already used by storage pool ${before.slice(0, 40)}`,
            hint: `Choose another directory. If the pool that used this directory no longer exists, delete ${MARK} from the directory.`,
          });
        // Also one that is marked must take a file.
        await (before === null
          ? writeFileAtomic(pathOf(MARK), `${pool.name}\n`, { mode: 0o644 })
          : writeFile(pathOf(MARK), '', { flag: 'a' }));
        return before !== null;
      }),
    unmark: () => told(async () => ((await owner()) === pool.name ? removeFile(pathOf(MARK)) : undefined)),
    space: () => within(space),
    names: () =>
      within(async () =>
        (await readdir(root, { withFileTypes: true })).flatMap((one) => (one.isDirectory() ? [] : [one.name])).sort(),
      ),
    lengthOf: (name) =>
      within(async () => {
        const found = await unlessMissing(lstat(pathOf(name)));
        if (found === null || found.isFile()) return found?.size ?? null;
        throw new AppError('POOL_UNUSABLE', {
          message: `${pathOf(name)} is not a regular file`,
          hint: 'Delete this path manually. Quorate does not follow symbolic links in a storage pool.',
        });
      }),
    describe: (name) => describeFile(pathOf(name), name),
    make: (name, fill, needsBytes) =>
      within(async () => {
        if ((await unlessMissing(lstat(pathOf(name)))) !== null) return;
        await scratch((path) => fill(path).then(() => giveName(path, pathOf(name))), needsBytes);
        await syncDirectory(root);
      }),
    replace: (name, fill) =>
      within(async () => {
        await scratch((path) => fill(path).then(() => rename(path, pathOf(name))));
        await syncDirectory(root);
      }),
    scratch: (use, needsBytes) => within(() => scratch(use, needsBytes)),
    // The mark of a pool that was refused may be gone before the file of its trial is.
    remove: (name) => (name.startsWith('.quorate-trial-') ? told : within)(() => removeFile(pathOf(name))),
    sweep: () => within(sweep),
  };
};

const codeOf = (error: unknown): unknown => (error instanceof Error && 'code' in error ? error.code : null);

const unlessMissing = <T>(found: Promise<T>): Promise<T | null> =>
  found.catch((error: unknown) => (codeOf(error) === 'ENOENT' ? null : Promise.reject(error)));

/** A link cannot replace anything; a file system without links gets a look and a rename. */
const giveName = async (from: string, to: string): Promise<void> => {
  try {
    await link(from, to);
  } catch (error) {
    if (codeOf(error) === 'EEXIST') return;
    if (!['EPERM', 'ENOTSUP', 'ENOSYS'].includes(String(codeOf(error)))) throw error;
    if ((await unlessMissing(lstat(to))) === null) await rename(from, to);
  }
};

const describeFile = async (path: string, name: string): Promise<FoundVolume | null> => {
  const found = await lstat(path).catch(() => null);
  if (found?.isFile() !== true) return null;
  const sizeBytes = found.blocks * 512;
  // It may have become a pipe since.
  const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW).catch(() => null);
  const unread = { name, format: null, sizeBytes, virtualBytes: null, base: null };
  if (file === null) return unread;
  const read = async (offset: number, bytes: number): Promise<Buffer> => {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(bytes), 0, bytes, Math.min(offset, found.size));
    return buffer.subarray(0, bytesRead);
  };
  try {
    const header = readQcow2Header(await read(0, HEAD_BYTES));
    if (header === null) return { name, format: 'raw', sizeBytes, virtualBytes: found.size, base: null };
    const base = header.backing === null ? null : (await read(header.backing.offset, header.backing.bytes)).toString();
    return { name, format: 'qcow2', sizeBytes, virtualBytes: header.virtualBytes, base };
  } catch {
    return unread;
  } finally {
    await file.close();
  }
};

/** What the system refuses is a matter of the pool. */
const troubleOf = (error: unknown, pool: string): unknown => {
  if (isAppError(error) || !(error instanceof Error) || !('syscall' in error)) return error;
  if (codeOf(error) === 'ENOSPC' || codeOf(error) === 'EDQUOT')
    return new AppError('POOL_FULL', { message: `storage pool ${pool} is full`, cause: error });
  const hint =
    'The systemd unit restricts where Quorate can write. Use "systemctl edit" to add this directory to ReadWritePaths=, then restart the service.';
  return new AppError('POOL_UNUSABLE', {
    message: `cannot use storage pool ${pool}: ${error.message}`,
    ...(codeOf(error) === 'EROFS' ? { hint } : {}),
  });
};
