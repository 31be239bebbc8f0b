import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';

/**
 * Runs a linearizable read, and reports a lost quorum as `NO_QUORUM`.
 *
 * The etcd client retries a read without a leader for two seconds, which is longer than an election takes. If the
 * member still has no leader after that, callers should not wait for an election that cannot finish. The same applies
 * to a read that was in flight when quorum was lost and then timed out.
 * @throws AppError `NO_QUORUM` if the read failed with `NO_LEADER` or `TIMEOUT` and the member has no leader. Other
 *   errors are passed through.
 */
export const confirmedRead = async <T>(etcd: Pick<EtcdClient, 'status'>, read: () => Promise<T>): Promise<T> => {
  try {
    return await read();
  } catch (error) {
    if (!isAppError(error, 'NO_LEADER') && !isAppError(error, 'TIMEOUT')) throw error;
    const status = await etcd.status({ timeoutMs: 500 }).catch(() => null);
    if (status?.leaderId !== 0n) throw error;
    throw new AppError('NO_QUORUM', {
      message:
        'cannot perform a consistent read without a leader: an election is slow, or too few voters are reachable',
      cause: error,
    });
  }
};
