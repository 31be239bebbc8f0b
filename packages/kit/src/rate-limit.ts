import type { Clock } from './clock';

/**
 * Creates a bandwidth limiter. The caller awaits the returned function for each chunk, and the function waits for as
 * long as that chunk takes at `bytesPerSecond`. A rate of 0 means no limit. The wait rejects with the abort reason if
 * the signal aborts.
 */
export const createRateLimit = (
  bytesPerSecond: number,
  clock: Pick<Clock, 'monotonic' | 'sleep'>,
): ((bytes: number, signal: AbortSignal) => Promise<void>) => {
  /** The time at which all bytes so far would have been transferred at exactly the configured rate. */
  let busyUntilMs = clock.monotonic();
  return async (bytes, signal) => {
    if (bytesPerSecond <= 0) return;
    // Unused capacity from idle periods does not accumulate, so there are no bursts.
    busyUntilMs = Math.max(busyUntilMs, clock.monotonic()) + (bytes / bytesPerSecond) * 1_000;
    const waitMs = busyUntilMs - clock.monotonic();
    if (waitMs > 0) await clock.sleep(waitMs, signal);
  };
};
