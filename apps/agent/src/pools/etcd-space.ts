/** Keeps the writers of a directory pool out of the space that etcd needs. See DESIGN.md. */
import { setTimeout } from 'node:timers/promises';
import { getLowSpaceThreshold } from '@quorate/core/cluster/disk';
import { AppError } from '@quorate/core/errors/app-error';
import { stat, statfs } from '@quorate/kit/isolated-fs';
import { readMount } from '@quorate/qemu/disk-access';
import {
  type EtcdDirectories,
  type EtcdSpace,
  getGuestMarginBytes,
  MAX_BYTES_PER_MS,
  readEtcdSpace,
} from '../etcd-reserve';

/** `root` is the directory that is written to. */
type Directories = EtcdDirectories & { readonly root: string };

type SpaceWatch = {
  /** Returns the bytes that can still be written, which are negative beyond the limit. */
  readonly readHeadroomBytes: () => Promise<number>;
  readonly createError: () => AppError;
  readonly signal: AbortSignal;
};

const WATCH_INTERVAL_MS = { min: 50, max: 2_000 };

/** The subvolumes of a Btrfs file system and the datasets of a ZFS pool share their space, but not a device number. */
const sharesSpace = async (root: string, other: string): Promise<boolean> => {
  if ((await stat(root)).dev === (await stat(other)).dev) return true;
  const [first, second] = await Promise.all([readMount(root), readMount(other)]);
  const { type } = first.fileSystem;
  if (type !== second.fileSystem.type) return false;
  if (type === 'zfs') return first.source.split('/')[0] === second.source.split('/')[0];
  return type === 'btrfs' && first.source === second.source;
};

/** Returns the state of etcd's file system if `root` is on that file system, and otherwise null. */
export const readSharedEtcdSpace = async (directories: Directories): Promise<EtcdSpace | null> => {
  const space = readEtcdSpace(directories);
  return space !== null && (await sharesSpace(directories.root, space.path)) ? space : null;
};

/**
 * Returns the free bytes that a writer other than a guest must leave for etcd and for the agent. The result is 0 on
 * other file systems. Only an import must leave the full threshold of the health check on a small file system.
 */
export const getSystemReserveBytes = async (
  directories: Directories,
  { isImport = false }: { readonly isImport?: boolean } = {},
): Promise<number> => {
  const { blocks, bsize } = await statfs(directories.root);
  const totalBytes = blocks * bsize;
  const lowBytes = getLowSpaceThreshold(totalBytes);
  const etcd = await readSharedEtcdSpace(directories);
  if (etcd === null)
    return (isImport || lowBytes < totalBytes) && (await sharesSpace(directories.root, directories.dir)) ? lowBytes : 0;
  return Math.max(etcd.keptBytes, isImport ? lowBytes : Math.min(lowBytes, totalBytes / 2)) - etcd.fileBytes;
};

/**
 * Returns the free bytes that the replica's uploads and cluster backups must leave in `root`, so that they cause no
 * pause of a guest. The result is 0 on other file systems, on a host that is not a node, and if `root` cannot be read.
 */
export const readGuestReserveBytes = async (directories: Directories): Promise<number> => {
  try {
    const etcd = await readSharedEtcdSpace(directories);
    if (etcd !== null) return Math.ceil(etcd.keptBytes - etcd.fileBytes);
    if (!(await sharesSpace(directories.root, directories.dir))) return 0;
    const { blocks, bsize } = await statfs(directories.root);
    return Math.ceil(getGuestMarginBytes(blocks * bsize));
  } catch {
    return 0;
  }
};

/** Builds the error for a write that would take the space that etcd needs. */
export const etcdSpaceError = (pool: string): AppError =>
  new AppError('POOL_FULL', {
    message: `storage pool ${pool} is full, because its remaining space is reserved for etcd and for running VMs`,
    hint: 'Free up space on the file system of the data directory, or use another host or storage pool.',
  });

/** Implements `PoolDriver.limitWrites`. A reservation is not enough, because guests write in the meantime. */
export const limitWritesForEtcd = async <T>(
  { pool, signal, ...directories }: Directories & { readonly pool: string; readonly signal: AbortSignal },
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> => {
  if ((await readSharedEtcdSpace(directories)) === null) return work(signal);
  const readHeadroomBytes = async (): Promise<number> => {
    const space = readEtcdSpace(directories);
    return space === null ? 0 : space.availableBytes - space.keptBytes;
  };
  return withSpaceWatch({ readHeadroomBytes, createError: () => etcdSpaceError(pool), signal }, work);
};

/** Runs `work`, and aborts it with the watch's error when no headroom is left. A failed measurement is ignored. */
export const withSpaceWatch = async <T>(
  { readHeadroomBytes, createError, signal }: SpaceWatch,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> => {
  const full = new AbortController();
  const finished = new AbortController();
  const watch = async (): Promise<void> => {
    const { min, max } = WATCH_INTERVAL_MS;
    for (let delayMs = min; ;) {
      await setTimeout(delayMs, undefined, { signal: finished.signal });
      const headroomBytes = await readHeadroomBytes().catch(() => Number.POSITIVE_INFINITY);
      if (headroomBytes < 0) return full.abort(createError());
      delayMs = Math.min(max, Math.max(min, headroomBytes / MAX_BYTES_PER_MS));
    }
  };
  void watch().catch(() => undefined);
  try {
    return await work(AbortSignal.any([signal, full.signal]));
  } catch (error) {
    throw full.signal.aborted ? full.signal.reason : error;
  } finally {
    finished.abort();
  }
};
