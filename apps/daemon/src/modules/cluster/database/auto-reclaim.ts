/**
 * Keeps a database from filling up: at 80 % of its quota the leader enqueues a compaction and, behind it, a defragmentation of each member. The
 * jobs take turns by themselves, leader last (`modules/cluster/database/jobs/maintenance-defragment.ts`). Decides when; never does it.
 */
import type { EnqueueJob } from '@quorate/core/api/jobs';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import type { Member } from '@quorate/core/cluster/member';
import { reportDependableQuorum } from '@quorate/core/cluster/quorum';
import { DATABASE_WARN_PART } from '@quorate/core/health/evaluate';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';

export type AutoReclaimDeps = {
  readonly clock: Pick<Clock, 'now' | 'monotonic'>;
  readonly logger: Logger;
  readonly members: () => readonly Member[];
  readonly quotaBytes: number;
  /** Answers the id of the job; the same key gives the same job, whichever replica asks. */
  readonly enqueue: (job: EnqueueJob, idempotencyKey: string, signal: AbortSignal) => Promise<string>;
};

const HOUR_MS = 3_600_000;
/** Where the last time gave nothing back, what is there is in use: to do it again within hours costs and gives nothing. */
const HOPELESS_MS = 6 * HOUR_MS;
const KEEP_REVISIONS = 1_000;

/** Whose databases are to be defragmented now; null: there is nothing to do, or not now. Pure. */
export const decideAutoReclaim = (members: readonly Member[], quotaBytes: number): readonly string[] | null => {
  const leads = members.some(({ isSelf, isLeader }) => isSelf && isLeader);
  const isNearlyFull = members.some(
    ({ dbSizeBytes }) => dbSizeBytes !== null && dbSizeBytes >= DATABASE_WARN_PART * quotaBytes,
  );
  if (!leads || !isNearlyFull) return null;
  const { voters, toleranceNow } = reportDependableQuorum(members);
  if (voters > 1 && toleranceNow < 1) return null;
  return members
    .filter(({ role, phase, name }) => role !== 'learner' && phase === 'ready' && name !== '')
    .map(({ name }) => name);
};

/** One turn; the loop around it is main's. */
export const createAutoReclaim = (deps: AutoReclaimDeps): ((signal: AbortSignal) => Promise<void>) => {
  let last: { readonly atMs: number } | null = null;
  return async (signal) => {
    const names = decideAutoReclaim(deps.members(), deps.quotaBytes);
    if (names === null) return;
    const nowMs = deps.clock.monotonic();
    if (last !== null && nowMs - last.atMs < HOPELESS_MS) return;
    // The key names the hour: a new leader asks for the same jobs, not for more.
    const hour = Math.floor(deps.clock.now() / HOUR_MS);
    const job = (input: Pick<EnqueueJob, 'kind'> & Partial<EnqueueJob>, who: string) =>
      deps.enqueue(
        EnqueueJobSchema.parse({ priority: 2, uniqueKey: `auto-reclaim/${who}`, ...input }),
        `auto-reclaim/${hour}/${who}`,
        signal,
      );
    const compaction = await job({ kind: 'maintenance.compact', payload: { keep: KEEP_REVISIONS } }, 'cluster');
    for (const name of names) await job({ kind: 'maintenance.defragment', replica: name, after: [compaction] }, name);
    last = { atMs: nowMs };
    deps.logger.warn(
      { members: names, compaction },
      'the etcd database is nearly full; enqueued compaction and defragmentation jobs',
    );
  };
};
