/** An observable value: consumers can read the current value or watch it for changes. */
export type Feed<T> = {
  readonly get: () => T;
  /** Replaces the value. Watchers are not notified if the new value is identical (`Object.is`). */
  readonly set: (value: T) => void;
  /**
   * Yields the current value immediately, and then the latest value after each change. A slow consumer skips
   * intermediate values, but never sees values out of order. The iteration ends without an error when the signal
   * aborts.
   */
  readonly watch: (signal: AbortSignal) => AsyncIterable<T>;
};

export const createFeed = <T>(initial: T): Feed<T> => {
  let value = initial;
  let version = 0;
  const waiters = new Set<() => void>();

  const waitForChange = (signal: AbortSignal): Promise<void> =>
    new Promise((resolve) => {
      const wake = () => {
        waiters.delete(wake);
        signal.removeEventListener('abort', wake);
        resolve();
      };
      waiters.add(wake);
      signal.addEventListener('abort', wake, { once: true });
    });

  const set = (next: T): void => {
    if (Object.is(next, value)) return;
    value = next;
    version += 1;
    for (const wake of [...waiters]) wake();
  };

  async function* watch(signal: AbortSignal): AsyncGenerator<T, void, void> {
    let seenVersion = -1;
    while (!signal.aborted) {
      if (seenVersion === version) {
        await waitForChange(signal);
        continue;
      }
      seenVersion = version;
      yield value;
    }
  }

  return Object.freeze({ get: () => value, set, watch });
};
