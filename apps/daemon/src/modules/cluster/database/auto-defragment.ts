/**
 * Prevents the etcd database from filling up. At 80% of the quota, the leader enqueues a compaction job, followed by a
 * defragmentation job for each member. The jobs coordinate so that they run one at a time, with the leader last
 * (`jobs/maintenance-defragment.ts`).
 */
import type { EnqueueJob } from '@quorate/core/api/jobs';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import type { Member } from '@quorate/core/cluster/member';
import { reportDependableQuorum } from '@quorate/core/cluster/quorum';
import { DATABASE_WARN_RATIO } from '@quorate/core/health/storage-checks';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';

export type AutoDefragmentDeps = {
  readonly clock: Pick<Clock, 'now' | 'monotonic'>;
  readonly logger: Logger;
  readonly members: () => readonly Member[];
  readonly quotaBytes: number;
  /** Returns the space in use on the local member, or null if it is unknown. */
  readonly inUseBytes: () => bigint | null;
  /** Enqueues a job and returns its ID. The same idempotency key yields the same job on every replica. */
  readonly enqueue: (job: EnqueueJob, idempotencyKey: string, signal: AbortSignal) => Promise<string>;
};

const HOUR_MS = 3_600_000;
/**
 * If the database is still nearly full after a run, the space is really in use, and an early repeat would free nothing.
 */
const COOLDOWN_MS = 6 * HOUR_MS;
/** The shorter interval for a file that is large only because of free pages, which can block users' writes. */
const RECLAIMABLE_COOLDOWN_MS = HOUR_MS;
const KEEP_REVISIONS = 1_000;

/**
 * Returns the names of the members to defragment. Returns null if this replica is not the leader, no database is nearly
 * full, or the cluster cannot spare a voter.
 */
export const planAutoDefragment = (members: readonly Member[], quotaBytes: number): readonly string[] | null => {
  const isLocalLeader = members.some(({ isSelf, isLeader }) => isSelf && isLeader);
  const isNearlyFull = members.some(
    ({ dbSizeBytes }) => dbSizeBytes !== null && dbSizeBytes >= DATABASE_WARN_RATIO * quotaBytes,
  );
  if (!isLocalLeader || !isNearlyFull) return null;
  const { voters, toleranceNow } = reportDependableQuorum(members);
  if (voters > 1 && toleranceNow < 1) return null;
  return members
    .filter(({ role, phase, name }) => role !== 'learner' && phase === 'ready' && name !== '')
    .map(({ name }) => name);
};

/** Returns the function that the service calls periodically to enqueue the jobs when they are needed. */
export const createAutoDefragment = (deps: AutoDefragmentDeps): ((signal: AbortSignal) => Promise<void>) => {
  let lastRun: { readonly atMs: number } | null = null;
  return async (signal) => {
    const names = planAutoDefragment(deps.members(), deps.quotaBytes);
    if (names === null) return;
    const nowMs = deps.clock.monotonic();
    const isReclaimable = Number(deps.inUseBytes() ?? deps.quotaBytes) < DATABASE_WARN_RATIO * deps.quotaBytes;
    if (lastRun !== null && nowMs - lastRun.atMs < (isReclaimable ? RECLAIMABLE_COOLDOWN_MS : COOLDOWN_MS)) return;
    // The idempotency key contains the hour, so that a new leader does not enqueue duplicate jobs.
    const hour = Math.floor(deps.clock.now() / HOUR_MS);
    const enqueueJob = (input: Pick<EnqueueJob, 'kind'> & Partial<EnqueueJob>, target: string) =>
      deps.enqueue(
        EnqueueJobSchema.parse({ priority: 2, uniqueKey: `auto-reclaim/${target}`, ...input }),
        `auto-reclaim/${hour}/${target}`,
        signal,
      );
    const compaction = await enqueueJob({ kind: 'maintenance.compact', payload: { keep: KEEP_REVISIONS } }, 'cluster');
    for (const name of names)
      await enqueueJob({ kind: 'maintenance.defragment', replica: name, after: [compaction] }, name);
    lastRun = { atMs: nowMs };
    deps.logger.warn(
      { members: names, compaction },
      'the etcd database is nearly full; enqueued compaction and defragmentation jobs',
    );
  };
};
