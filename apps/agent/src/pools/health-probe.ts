import { AppError } from '@quorate/core/errors/app-error';
import { POOL_TYPES } from '@quorate/core/storage/pool-types';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { isTimeout, raceAbort, withTimeout } from '@quorate/kit/abort';
import type { PoolDriver } from './driver';

const PROBE_TIMEOUT_MS = 15_000;

/**
 * Creates the function that reads a pool's free space for the health checks. That function throws `POOL_UNUSABLE` if
 * the pool is unavailable or does not respond within `timeoutMs`.
 *
 * All callers share one operation per pool, so that repeated requests do not pile up processes while Ceph hangs.
 */
export const createHealthProbe = (
  getDriver: (pool: PoolLocation) => Pick<PoolDriver, 'space'>,
  timeoutMs = PROBE_TIMEOUT_MS,
) => {
  const running = new Map<string, ReturnType<PoolDriver['space']>>();
  return async (pool: PoolLocation, signal: AbortSignal): ReturnType<PoolDriver['space']> => {
    const key = `${pool.name} ${pool.path}`;
    const space =
      running.get(key) ??
      getDriver(pool)
        .space()
        .finally(() => running.delete(key));
    running.set(key, space);
    // The operation can fail after all callers have given up.
    space.catch(() => undefined);
    try {
      return await raceAbort(space, withTimeout(signal, timeoutMs));
    } catch (error) {
      if (signal.aborted || !isTimeout(error)) throw error;
      throw new AppError('POOL_UNUSABLE', {
        message: `the ${POOL_TYPES[pool.type].nouns.storage} of storage pool ${pool.name} did not respond within ${timeoutMs / 1_000} s`,
        cause: error,
      });
    }
  };
};
