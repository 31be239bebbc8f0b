/**
 * Caches the IDs of job classes, and makes sure that a class exists whenever jobs are written to it. See "Unused
 * classes" in ../DESIGN.md.
 */
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { JobClass } from '@quorate/core/jobs/job-class';
import type { Clock } from '@quorate/kit/clock';
import { ensureQueue, queueIdOfClass } from '../store/queues-store';
import type { JobsEtcd } from '../store/worker-store';

export type ClassIds = {
  /** Returns the ID of a class, and creates its record if needed. All callers of a class get the same promise. */
  readonly get: (jobClass: JobClass) => Promise<string>;
  /** Returns true if `get` would write nothing. */
  readonly has: (jobClass: JobClass) => boolean;
  /**
   * Restores the records of these jobs' classes, so that they exist for as long as the class epoch stays at `epoch`.
   *
   * @throws AppError `CONFLICT` if a class ID is no longer cached, and the errors of `commit`.
   */
  readonly confirm: (jobs: readonly { readonly queueId: string }[], epoch: bigint) => Promise<void>;
};

type ClassIdsDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly signal: AbortSignal;
};
type CachedClass = {
  readonly name: string;
  readonly jobClass: JobClass;
  readonly queueId: string;
  readonly creating: Promise<string>;
  confirmedEpoch: bigint;
  usedAtMs: number;
};

/** How long an unused class stays cached. No request takes this long from `get` to its write. */
const CACHED_MS = 3_600_000;

/** Names can contain a slash, but no double quote. */
const toName = ({ queue, kind, replica, project, isLong }: JobClass): string =>
  `${queue}"${kind ?? ''}"${replica ?? ''}"${project ?? ''}"${isLong ?? ''}`;

export const createClassIds = ({ etcd, clock, signal }: ClassIdsDeps): ClassIds => {
  const byName = new Map<string, CachedClass>();
  const byId = new Map<string, CachedClass>();
  let prunedEpoch = 0n;

  const drop = (cached: CachedClass): void => {
    byName.delete(cached.name);
    if (byId.get(cached.queueId) === cached) byId.delete(cached.queueId);
  };

  const add = (name: string, jobClass: JobClass): CachedClass => {
    const creating = ensureQueue(etcd, jobClass, signal);
    const cached = { name, jobClass, queueId: queueIdOfClass(jobClass), creating, confirmedEpoch: 0n, usedAtMs: 0 };
    byName.set(name, cached);
    creating.then(
      () => byId.set(cached.queueId, cached),
      () => drop(cached),
    );
    return cached;
  };

  const confirmClass = async (queueId: string, epoch: bigint): Promise<void> => {
    const cached = byId.get(queueId);
    if (cached === undefined)
      throw new AppError('CONFLICT', {
        message: 'the job was not stored, because its queue may have been removed during the request',
        hint: 'Send the request again.',
      });
    if (cached.confirmedEpoch === epoch) return;
    await ensureQueue(etcd, cached.jobClass, signal).catch((error: unknown) => {
      // Later jobs of a corrupt class then fail in `get`, and not together with the other jobs of their transaction.
      if (isAppError(error, 'RECORD_UNREADABLE')) drop(cached);
      throw error;
    });
    cached.confirmedEpoch = epoch;
  };

  return {
    has: (jobClass) => byName.has(toName(jobClass)),
    get: (jobClass) => {
      const name = toName(jobClass);
      const cached = byName.get(name) ?? add(name, jobClass);
      cached.usedAtMs = clock.monotonic();
      return cached.creating;
    },
    confirm: async (jobs, epoch) => {
      // No class has ever been removed.
      if (epoch === 0n) return;
      await Promise.all([...new Set(jobs.map(({ queueId }) => queueId))].map((id) => confirmClass(id, epoch)));
      if (epoch === prunedEpoch) return;
      prunedEpoch = epoch;
      const oldestMs = clock.monotonic() - CACHED_MS;
      for (const cached of byName.values()) if (cached.usedAtMs < oldestMs) drop(cached);
    },
  };
};
