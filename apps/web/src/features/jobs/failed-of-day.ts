import type { Job } from '@quorate/core/api/jobs';
import { FAILED_LOOKED_AT } from './job-queries';

const DAY_MS = 24 * 3_600_000;

/** How many of the newest failed jobs failed in the last day; `isMore`: all that were looked at did, so there may be more. Pure. */
export const failedOfDay = (
  newest: readonly Pick<Job, 'endedAt'>[],
  nowMs: number,
): { readonly count: number; readonly isMore: boolean } => {
  const count = newest.filter(({ endedAt }) => endedAt !== null && nowMs - Date.parse(endedAt) < DAY_MS).length;
  return { count, isMore: count === FAILED_LOOKED_AT };
};
