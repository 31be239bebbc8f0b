/** A source of time. Code that waits or creates timestamps takes a Clock, so that tests can control time. */
export type Clock = {
  /** Returns the wall-clock time in Unix milliseconds. Use it for timestamps, not for leases, fencing or durations. */
  readonly now: () => number;
  /** Returns the time in milliseconds on a clock that never jumps. Use it to measure durations. */
  readonly monotonic: () => number;
  /** Resolves after `ms` milliseconds. Rejects with `signal.reason` if the signal aborts first. */
  readonly sleep: (ms: number, signal: AbortSignal) => Promise<void>;
};

export const systemClock: Clock = Object.freeze({
  now: () => Date.now(),
  monotonic: () => performance.now(),
  // `timers/promises` is not used, because it allocates several times as much memory and rejects with its own error
  // instead of the abort reason.
  sleep: (ms: number, signal: AbortSignal) =>
    new Promise<void>((resolve, reject) => {
      signal.throwIfAborted();
      const onAbort = (): void => {
        clearTimeout(timer);
        reject(signal.reason);
      };
      const onTimeout = (): void => {
        signal.removeEventListener('abort', onAbort);
        resolve();
      };
      const timer = setTimeout(onTimeout, Math.max(0, ms));
      signal.addEventListener('abort', onAbort, { once: true });
    }),
});
