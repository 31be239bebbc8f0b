/**
 * The lock that lets only one host be down or changing at a time. It has no lease, because its holder can be the host
 * that reboots.
 */
import type { HostLock } from '@quorate/core/api/hosts';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { formatTime } from '@quorate/core/text/format';
import { z } from 'zod';
import type { ServiceContext } from '../../../platform/context';
import { keys } from '../../../platform/store/keys';
import { createRecords } from '../../../platform/store/records';
import { commit, type Txn } from '../../../platform/store/txn';
import type { JobsModule } from '../../jobs/module';

// @stored etcd/hosts/lock
export const HostLockRecordSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  /** A noun phrase, such as "maintenance of n1". */
  purpose: z.string(),
  by: z.string(),
  /** Set if `id` is the ID of a job. The lock is then also free once that job has ended. */
  isJob: z.boolean().optional(),
  sinceMs: z.number(),
});
type Holder = Omit<z.infer<typeof HostLockRecordSchema>, 'v' | 'sinceMs'>;

/** Creates the lock. Its functions throw the errors of etcd reads and writes. */
export const createHostLock = ({ clock, etcd }: Pick<ServiceContext, 'clock' | 'etcd'>, queue: JobsModule['queue']) => {
  const key = keys.hostLock;
  const records = createRecords(etcd, { schema: HostLockRecordSchema, prefix: key, getKey: () => key });
  const hasJobEnded = (id: string, signal: AbortSignal): Promise<boolean> =>
    queue.jobs.show(id, signal).then(
      ({ phase }) => isJobSettled(phase),
      (error: unknown) => (isAppError(error, 'NOT_FOUND') ? true : Promise.reject(error)),
    );
  const read = async (signal: AbortSignal) => {
    const found = await records.get('', { signal });
    const isFree = found === null || (found.value.isJob === true && (await hasJobEnded(found.value.id, signal)));
    const compares = [{ kind: 'mod-revision', key, equals: found?.modRevision ?? 0n } as const];
    return { holder: isFree ? null : found.value, compares };
  };
  const planAcquire = async (holder: Holder, signal: AbortSignal): Promise<Txn> => {
    const { holder: current, compares } = await read(signal);
    if (current !== null && current.id !== holder.id)
      throw new AppError('HOST_BUSY', {
        message: `${current.by} started the ${current.purpose} at ${formatTime(current.sinceMs)}, and it has not ended`,
      });
    const value = records.codec.encode({ ...holder, v: 1, sinceMs: current?.sinceMs ?? clock.now() });
    return { compares, then: [{ kind: 'put', key, value }] };
  };
  const planRelease = async (id: string, signal: AbortSignal): Promise<Txn> => {
    const { holder, compares } = await read(signal);
    return { compares, then: holder === null || holder.id === id ? [{ kind: 'delete', key }] : [] };
  };
  const apply = async (plan: () => Promise<Txn>, signal: AbortSignal): Promise<void> => {
    for (let txn = await plan(); txn.then.length > 0; txn = await plan())
      if ((await commit({ etcd }, txn, { signal })).ok) return;
  };
  return {
    /** Returns the holder, or null if the lock is free. */
    get: async (signal: AbortSignal): Promise<HostLock | null> => {
      const { holder } = await read(signal);
      return (
        holder && {
          id: holder.id,
          purpose: holder.purpose,
          by: holder.by,
          since: new Date(holder.sinceMs).toISOString(),
          ...(holder.isJob && { isJob: true }),
        }
      );
    },
    /** Acquires the lock, unless the same ID holds it already. Throws `HOST_BUSY`. */
    acquire: (holder: Holder, signal: AbortSignal): Promise<void> => apply(() => planAcquire(holder, signal), signal),
    /** Releases the lock, unless another ID holds it. */
    release: (id: string, signal: AbortSignal): Promise<void> => apply(() => planRelease(id, signal), signal),
    /** These return the transactions of `acquire` and `release`, for a caller that also writes its own record. */
    planAcquire,
    planRelease,
  };
};
export type HostLockStore = ReturnType<typeof createHostLock>;
