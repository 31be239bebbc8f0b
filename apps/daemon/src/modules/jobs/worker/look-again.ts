/** Looks at something at once, and again whenever one of its sources says that it may have changed. */
import { setMaxListeners } from 'node:events';
import { createAlarm } from '@quorate/kit/alarm';
import type { Clock } from '@quorate/kit/clock';

type Looking<T> = {
  readonly clock: Clock;
  /** Begins to hear of changes. What is looked at after it has resolved misses none. */
  readonly hear: (signal: AbortSignal) => Promise<readonly AsyncIterable<unknown>[]>;
  /** `isLast` ends it. */
  readonly look: (signal: AbortSignal) => Promise<{ readonly value: T; readonly isLast: boolean }>;
};

/** What tells of itself by no source is seen this late. */
const LOOK_EVERY_MS = 1_000;
/** A source that has ended or failed begins anew after this. */
const AGAIN_AFTER_MS = 200;

/** Every look, until the last one or until the signal aborts; a consumer that is slow gets fewer, never an older one. Throws what `look` and `hear` throw. */
export async function* lookAgain<T>(
  { clock, hear, look }: Looking<T>,
  signal: AbortSignal,
): AsyncGenerator<T, void, unknown> {
  while (!signal.aborted) {
    const round = new AbortController();
    // Each source listens to it.
    setMaxListeners(0, round.signal);
    const end = (): void => round.abort();
    signal.addEventListener('abort', end, { once: true });
    try {
      const alarm = createAlarm(round.signal, clock);
      let isHeard = true;
      const over = (): void => {
        isHeard = false;
        alarm.ring();
      };
      // They never reject; one that fails begins anew with all the others.
      for (const source of await hear(round.signal)) void ring(source, alarm.ring).then(over, over);
      while (isHeard && !signal.aborted) {
        const { value, isLast } = await look(round.signal);
        yield value;
        if (isLast) return;
        await alarm.sleep(LOOK_EVERY_MS);
      }
    } finally {
      signal.removeEventListener('abort', end);
      end();
    }
    await clock.sleep(AGAIN_AFTER_MS, signal).catch(() => undefined);
  }
}

const ring = async (source: AsyncIterable<unknown>, rung: () => void): Promise<void> => {
  for await (const _ of source) rung();
};
