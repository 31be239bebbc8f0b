import type { Clock } from './clock';

/** Waits so that no more than so many bytes a second pass, seen over about a second; 0: never waits. Rejects with the signal's reason. */
export const createRateLimit = (
  bytesPerSecond: number,
  clock: Pick<Clock, 'monotonic' | 'sleep'>,
): ((bytes: number, signal: AbortSignal) => Promise<void>) => {
  /** When what has passed so far would have passed at exactly this rate. */
  let paidUntilMs = clock.monotonic();
  return async (bytes, signal) => {
    if (bytesPerSecond <= 0) return;
    // What was not used while nobody had anything to send is not saved up.
    paidUntilMs = Math.max(paidUntilMs, clock.monotonic()) + (bytes / bytesPerSecond) * 1_000;
    const waitMs = paidUntilMs - clock.monotonic();
    if (waitMs > 0) await clock.sleep(waitMs, signal);
  };
};
