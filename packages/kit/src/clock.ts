/** Time as a dependency: whatever waits or stamps takes one of these, so that tests turn the hands themselves. */
export type Clock = {
  /** Wall clock, milliseconds since the epoch. For stamps that people read; never for leases, fences or durations. */
  readonly now: () => number;
  /** Milliseconds on a scale that never jumps. For durations. */
  readonly monotonic: () => number;
  /** Resolves after `ms`; rejects with `signal.reason` when the signal aborts first. */
  readonly sleep: (ms: number, signal: AbortSignal) => Promise<void>;
};

/** The machine's clock. */
export const systemClock: Clock = Object.freeze({
  now: () => Date.now(),
  monotonic: () => performance.now(),
  // Not that of timers/promises, which makes several times the garbage, and rejects with an error of its own.
  sleep: (ms: number, signal: AbortSignal) =>
    new Promise<void>((resolve, reject) => {
      signal.throwIfAborted();
      const onAbort = (): void => {
        clearTimeout(timer);
        reject(signal.reason);
      };
      const onTime = (): void => {
        signal.removeEventListener('abort', onAbort);
        resolve();
      };
      const timer = setTimeout(onTime, Math.max(0, ms));
      signal.addEventListener('abort', onAbort, { once: true });
    }),
});
