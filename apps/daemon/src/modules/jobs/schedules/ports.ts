/** What this room needs of the job queue: declared here by the consumer, built in `main`. */
import type { EnqueueJob, Job } from '@quorate/core/api/jobs';
import type { Compare, Op } from '@quorate/etcd/api';
import type { ScheduleRow } from './store';

/** What must hold for a job to be made, and what is written in the same transaction. */
export type TickGuard = { readonly compares: readonly Compare[]; readonly ops: (jobId: string) => readonly Op[] };

/** A job that was checked and is not written yet. */
export type PreparedJob = {
  /** Its payload as a schedule may keep it: secrets are sealed. */
  readonly kept: Pick<ScheduleRow['job'], 'payload' | 'sealed'>;
  /** Its id; null: the guard does not hold, nothing was written. */
  readonly enqueue: (guard: TickGuard) => Promise<string | null>;
};

/** As the queue takes it, or with what the schedule keeps sealed. */
export type ScheduledJob = EnqueueJob & Pick<ScheduleRow['job'], 'sealed'>;

export type JobMaker = {
  /** Throws INVALID_INPUT, PAYLOAD_TOO_LARGE and the like when the queue would not take it. */
  readonly prepare: (job: ScheduledJob, by: string) => Promise<PreparedJob>;
  /** Whether two payloads of a kind, as they are kept, say the same. */
  readonly isSamePayload: (kind: string, one: PreparedJob['kept'], other: PreparedJob['kept']) => boolean;
  /** Makes it at once; the same key makes it once. */
  readonly enqueue: (job: ScheduledJob, asking: { by: string; idempotencyKey: string; signal: AbortSignal }) => Promise<{ job: Job; isNew: boolean }>;
  /** True when it will not run any more by itself, or is not kept any more. */
  readonly isOver: (jobId: string, signal: AbortSignal) => Promise<boolean>;
};

/** Throws INVALID_INPUT when no member has this name. */
export type RequireReplica = (name: string, signal: AbortSignal) => Promise<void>;

/** The job of a tick, as the queue takes it. */
export const jobOf = ({ job }: Pick<ScheduleRow, 'job'>): ScheduledJob => ({ ...job, after: [] });

/** Who makes the jobs of a schedule. */
export const makerOf = (name: string): string => `schedule:${name}`;
