/**
 * Formats durations for health check messages. The formats are coarse, so that a message does not change with every
 * evaluation.
 */

/** Formats a duration in whole hours, or in whole days from 48 hours on. */
export const formatCoarseDuration = (ms: number): string => {
  const hours = ms / 3_600_000;
  if (hours < 1) return 'less than an hour';
  return hours < 48
    ? `${Math.floor(hours)} hour${Math.floor(hours) === 1 ? '' : 's'}`
    : `${Math.floor(hours / 24)} days`;
};

/** Formats an elapsed time in whole minutes, such as "5 min ago". */
export const formatTimeAgo = (ms: number): string =>
  ms < 60_000 ? 'less than a minute ago' : `${Math.floor(ms / 60_000)} min ago`;
