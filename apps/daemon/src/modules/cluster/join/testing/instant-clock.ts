import type { Clock } from '@quorate/kit/clock';

export type InstantClock = Clock & {
  /** Returns the total simulated sleep time in milliseconds. */
  readonly slept: () => number;
};

const NOON_MS = Date.UTC(2026, 0, 15, 12);

/**
 * Creates a clock whose `sleep` returns immediately and advances the time by `factor` times the duration. Tests use it
 * to reach timeouts of several minutes.
 */
export const createInstantClock = ({
  startMs = NOON_MS,
  factor = 1,
}: {
  readonly startMs?: number;
  readonly factor?: number;
} = {}): InstantClock => {
  let elapsed = 0;
  return Object.freeze({
    now: () => startMs + elapsed,
    monotonic: () => elapsed,
    slept: () => elapsed,
    sleep: async (ms: number, signal: AbortSignal) => {
      signal.throwIfAborted();
      elapsed += ms * factor;
      // Yield to the event loop, as a real sleep would, so that sockets and timers can run.
      await new Promise<void>((resolve) => setImmediate(resolve));
      signal.throwIfAborted();
    },
  });
};
