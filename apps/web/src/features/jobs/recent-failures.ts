import type { Job } from '@quorate/core/api/jobs';
import { FAILED_JOBS_LIMIT } from './job-queries';

const DAY_MS = 24 * 3_600_000;

/**
 * Counts the jobs that failed in the last 24 hours among the newest failed jobs. `hasMore` is true if the count reached
 * the fetch limit, so that the real number may be higher.
 */
export const countRecentFailures = (
  newestFailedJobs: readonly Pick<Job, 'endedAt'>[],
  nowMs: number,
): { readonly count: number; readonly hasMore: boolean } => {
  const count = newestFailedJobs.filter(
    ({ endedAt }) => endedAt !== null && nowMs - Date.parse(endedAt) < DAY_MS,
  ).length;
  return { count, hasMore: count === FAILED_JOBS_LIMIT };
};
