import type { Clock } from '../clock';

type Sleeper = { readonly wakeAt: number; readonly wake: () => void };

export type FakeClock = Clock & {
  /** Advances the time. Each sleeper wakes at its scheduled time, and its promises settle before the time continues. */
  readonly advance: (ms: number) => Promise<void>;
  /** Returns the number of pending sleeps. */
  readonly sleepers: () => number;
  /** Lets pending promises settle without moving time. */
  readonly settle: () => Promise<void>;
};

const settle = async (): Promise<void> => {
  for (let round = 0; round < 5; round += 1) await new Promise<void>((resolve) => setImmediate(resolve));
};

/** Creates a clock that advances only when a test calls `advance`. `now` starts at `startMs` and `monotonic` at 0. */
export const createFakeClock = (startMs = 1_750_000_000_000): FakeClock => {
  let elapsed = 0;
  const pending = new Set<Sleeper>();

  const sleep = (ms: number, signal: AbortSignal): Promise<void> =>
    new Promise((resolve, reject) => {
      if (signal.aborted) return reject(signal.reason);
      const onAbort = () => {
        pending.delete(sleeper);
        reject(signal.reason);
      };
      const sleeper: Sleeper = {
        wakeAt: elapsed + Math.max(0, ms),
        wake: () => {
          pending.delete(sleeper);
          signal.removeEventListener('abort', onAbort);
          resolve();
        },
      };
      signal.addEventListener('abort', onAbort, { once: true });
      pending.add(sleeper);
    });

  const advance = async (ms: number): Promise<void> => {
    const target = elapsed + ms;
    for (;;) {
      await settle();
      const next = [...pending].filter((sleeper) => sleeper.wakeAt <= target).sort((a, b) => a.wakeAt - b.wakeAt)[0];
      if (next === undefined) break;
      elapsed = Math.max(elapsed, next.wakeAt);
      next.wake();
    }
    elapsed = target;
    await settle();
  };

  return Object.freeze({
    now: () => startMs + elapsed,
    monotonic: () => elapsed,
    sleep,
    advance,
    settle,
    sleepers: () => pending.size,
  });
};
