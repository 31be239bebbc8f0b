/** How schedules describe their jobs to the job queue. */
import type { EnqueueJob } from '@quorate/core/api/jobs';
import type { JobMaker } from '../queue/job-maker';
import type { ScheduleRow } from './store';

/** A job that was checked and is not written yet. */
export type PreparedJob = Awaited<ReturnType<JobMaker['prepare']>>;

/** What must hold for a job to be made, and what is written in the same transaction. */
export type TickGuard = Parameters<PreparedJob['enqueue']>[0];

/** As the queue takes it, or with what the schedule keeps sealed. */
export type ScheduledJob = EnqueueJob & Pick<ScheduleRow['job'], 'sealed'>;

/** Throws INVALID_INPUT when no member has this name. */
export type RequireReplica = (name: string, signal: AbortSignal) => Promise<void>;

/** The job of a tick, as the queue takes it. */
export const jobOf = ({ job }: Pick<ScheduleRow, 'job'>): ScheduledJob => ({ ...job, after: [] });

/** Who makes the jobs of a schedule. */
export const makerOf = (name: string): string => `schedule:${name}`;
