/**
 * Reads a value immediately, and again whenever a watch reports a possible change. The job and job log streams use it.
 */
import { setMaxListeners } from 'node:events';
import { createAlarm } from '@quorate/kit/alarm';
import type { Clock } from '@quorate/kit/clock';

type ReadOnChangeOptions<T> = {
  readonly clock: Clock;
  /** Starts the change sources. A read that starts after this resolves misses no change. */
  readonly subscribe: (signal: AbortSignal) => Promise<readonly AsyncIterable<unknown>[]>;
  /** Reads the current value. The stream ends after a result with `isLast`. */
  readonly read: (signal: AbortSignal) => Promise<{ readonly value: T; readonly isLast: boolean }>;
};

/** The polling interval for changes that no source reports. */
const POLL_INTERVAL_MS = 1_000;
/** The delay before the sources are restarted after one of them has ended or failed. */
const RETRY_DELAY_MS = 200;

/**
 * Yields the result of each read until the last one, or until the signal aborts. A slow consumer receives fewer values,
 * but never a stale one. Throws the errors of `read` and `subscribe`.
 */
export async function* readOnChange<T>(
  { clock, subscribe, read }: ReadOnChangeOptions<T>,
  signal: AbortSignal,
): AsyncGenerator<T, void, unknown> {
  while (!signal.aborted) {
    const round = new AbortController();
    // Each source adds a listener to this signal.
    setMaxListeners(0, round.signal);
    const abortRound = (): void => round.abort();
    signal.addEventListener('abort', abortRound, { once: true });
    try {
      const alarm = createAlarm(round.signal, clock);
      let isSubscribed = true;
      const onSourceEnded = (): void => {
        isSubscribed = false;
        alarm.ring();
      };
      // If one source ends or fails, all sources are restarted.
      for (const source of await subscribe(round.signal))
        void forwardEvents(source, alarm.ring).then(onSourceEnded, onSourceEnded);
      while (isSubscribed && !signal.aborted) {
        const { value, isLast } = await read(round.signal);
        yield value;
        if (isLast) return;
        await alarm.sleep(POLL_INTERVAL_MS);
      }
    } finally {
      signal.removeEventListener('abort', abortRound);
      abortRound();
    }
    await clock.sleep(RETRY_DELAY_MS, signal).catch(() => undefined);
  }
}

const forwardEvents = async (source: AsyncIterable<unknown>, onEvent: () => void): Promise<void> => {
  for await (const _ of source) onEvent();
};
