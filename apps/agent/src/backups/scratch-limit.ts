/** Keeps the scratch files of a backup out of the last space of a pool, on replicas and on other nodes. */

import { AppError } from '@quorate/core/errors/app-error';
import type { PoolSpace } from '@quorate/core/storage/pool-calls';
import { formatBytes } from '@quorate/core/text/format';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { getGuestMarginBytes } from '../etcd-reserve';
import { withSpaceWatch } from '../pools/etcd-space';

/** `scratchBytes` is the size limit of the file. */
export type Scratch = { readonly scratchPool: PoolLocation; readonly scratchBytes: number };
type LimitDeps = {
  /** The free bytes exclude the space that etcd needs. */
  readonly readSpace: (pool: PoolLocation) => Promise<PoolSpace>;
  readonly signal: AbortSignal;
};

/** The share of the free space that the scratch files of one backup may take. The rest is left to the guests. */
const SCRATCH_SHARE = 0.25;
/** The least space that the backup of a running guest needs for its scratch files, or the fraction of a small pool. */
const MIN_SCRATCH = { bytes: 128 * 2 ** 20, fraction: 1 / 32 };

/**
 * Returns the bytes that all scratch files of a backup may take in a pool. The result can be 0 for a paused guest,
 * which overwrites nothing.
 *
 * @throws AppError `POOL_FULL` if the guest is running, and too little is free above the guests' margin.
 */
export const planScratchBytes = (
  pool: PoolLocation,
  { freeBytes, totalBytes }: PoolSpace,
  { isPaused }: { readonly isPaused: boolean },
): number => {
  const marginBytes = getGuestMarginBytes(totalBytes);
  const requiredBytes = Math.ceil(marginBytes + Math.min(MIN_SCRATCH.bytes, totalBytes * MIN_SCRATCH.fraction));
  if (isPaused || freeBytes >= requiredBytes)
    return Math.max(0, Math.min(SCRATCH_SHARE * freeBytes, freeBytes - marginBytes));
  throw new AppError('POOL_FULL', {
    message: `storage pool ${pool.name} has ${formatBytes(freeBytes)} free, but the backup of a running VM requires ${formatBytes(requiredBytes)}, so that its temporary files do not pause running VMs`,
    hint: `Free up ${formatBytes(requiredBytes - freeBytes)} in the storage pool, or pause or stop the VM before the backup.`,
  });
};

/** Fails `work` with `POOL_FULL` before the scratch files, whose limits date from the start, can pause a guest. */
export const withScratchLimit = <T>(
  { readSpace, signal }: LimitDeps,
  files: readonly Scratch[],
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> => {
  const pool = files[0]?.scratchPool;
  if (pool === undefined) return work(signal);
  const isInPool = ({ scratchPool }: Scratch): boolean => scratchPool.name === pool.name;
  const others = files.filter((file) => !isInPool(file));
  const limitOthers = (limited: AbortSignal): Promise<T> =>
    withScratchLimit({ readSpace, signal: limited }, others, work);
  const bytes = files.filter(isInPool).reduce((sum, { scratchBytes }) => sum + scratchBytes, 0);
  if (bytes === 0) return limitOthers(signal);
  const readHeadroomBytes = async (): Promise<number> => {
    const { freeBytes, totalBytes } = await readSpace(pool);
    return freeBytes - getGuestMarginBytes(totalBytes);
  };
  const createError = (): AppError =>
    new AppError('POOL_FULL', {
      message: `storage pool ${pool.name} has no space for the backup's temporary files, because its remaining space is reserved for running VMs`,
      hint: 'Free up space in the storage pool, or retry when the guests write less.',
    });
  return withSpaceWatch({ readHeadroomBytes, createError, signal }, limitOthers);
};
