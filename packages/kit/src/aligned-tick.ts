/**
 * Aligns periodic timers to a common grid. Waking an idle process costs more than most periodic tasks do, so timers
 * that expire at the same time save CPU.
 */

/** A timer can fire slightly early. A time this close before a grid point counts as that grid point. */
const EARLY_TOLERANCE_MS = 20;

/**
 * Returns the delay in milliseconds from `nowMs` to the last grid point that is at most `intervalMs` away.
 *
 * @param intervalMs - The timer's period. It must be a multiple of `gridMs`.
 * @param gridMs - The distance between grid points.
 * @param nowMs - The current time on the monotonic clock.
 */
export const delayUntilAlignedTick = (intervalMs: number, gridMs: number, nowMs: number): number =>
  intervalMs + EARLY_TOLERANCE_MS - ((nowMs + EARLY_TOLERANCE_MS) % gridMs);
