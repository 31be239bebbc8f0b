/** How schedules describe their jobs to the job queue. */
import type { EnqueueJob } from '@quorate/core/api/jobs';
import type { JobFactory } from '../queue/job-factory';
import type { ScheduleRecord } from './store';

/** A job that is validated but not yet written. */
export type PreparedJob = Awaited<ReturnType<JobFactory['prepare']>>;

/** An enqueue request that can include the schedule's encrypted secrets. */
export type ScheduledJob = EnqueueJob & Pick<ScheduleRecord['job'], 'ciphertext'>;

/** Throws `INVALID_INPUT` if no member has this name. */
export type RequireReplica = (name: string, signal: AbortSignal) => Promise<void>;

/** Returns the enqueue request for one tick of a schedule. */
export const toScheduledJob = ({ job }: Pick<ScheduleRecord, 'job'>): ScheduledJob => ({ ...job, after: [] });

/** Returns the `createdBy` value for the jobs of a schedule. */
export const formatScheduleCreator = (name: string): string => `schedule:${name}`;
