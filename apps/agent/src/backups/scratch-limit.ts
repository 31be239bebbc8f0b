/** Keeps the scratch files of a backup out of the last space of a pool, on replicas and on other nodes. */
import type { PoolSpace } from '@quorate/core/compute/pool-calls';
import type { PoolLocation } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { getGuestMarginBytes } from '../etcd-reserve';
import { withSpaceWatch } from '../pools/etcd-space';

/** `scratchBytes` is the size limit of the file. */
export type Scratch = { readonly scratchPool: PoolLocation; readonly scratchBytes: number };
type LimitDeps = {
  /** The free bytes exclude the space that etcd needs. */
  readonly readSpace: (pool: PoolLocation) => Promise<PoolSpace>;
  readonly signal: AbortSignal;
};

/** The limit in a pool that was nearly full at the start is smaller than this, so its VMs can still be backed up. */
const UNWATCHED_SCRATCH_BYTES = 320 * 2 ** 20;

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
  if (bytes <= UNWATCHED_SCRATCH_BYTES) return limitOthers(signal);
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
