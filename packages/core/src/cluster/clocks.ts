/**
 * Determines the cluster time when the replicas' clocks differ. The cluster time is the median of the voters' clocks,
 * so a single wrong clock has no effect.
 */

/**
 * How far a member's clock is ahead of the cluster time. `errorMs` is the measurement error, half of the round trip.
 */
export type ClockOffset = { readonly memberId: string; readonly offsetMs: number; readonly errorMs: number };

/**
 * Returns the median of the voters' clocks, or null if there are none. All times are milliseconds on the same scale.
 *
 * An even number of clocks has two medians, and the one closer to `expectedMs` is used. Without an expected time, the
 * earlier clock is used, because late work can still be done but early work cannot be undone.
 *
 * @param expectedMs - What the cluster time would be if no clock had been changed since the last call, or null on the
 *   first call.
 */
export const chooseClusterTime = (clocksMs: readonly number[], expectedMs: number | null): number | null => {
  const sorted = [...clocksMs].sort((a, b) => a - b);
  const lower = sorted[Math.ceil(sorted.length / 2) - 1];
  const upper = sorted[Math.floor(sorted.length / 2)];
  if (lower === undefined || upper === undefined) return null;
  return expectedMs !== null && Math.abs(upper - expectedMs) < Math.abs(lower - expectedMs) ? upper : lower;
};
