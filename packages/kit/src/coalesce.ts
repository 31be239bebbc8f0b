/** Limits how often something is done that only depends on how things are now, not on what led there. */
import { type Clock, systemClock } from './clock';

/** `isLazy`: never at once, also the first call waits for others. */
type Options = {
  readonly everyMs: number;
  readonly signal: AbortSignal;
  readonly isLazy?: boolean;
  readonly clock?: Pick<Clock, 'monotonic' | 'sleep'>;
};

/**
 * Runs `act` at once when it has been quiet for `everyMs`; otherwise once, when that time is over, for all calls until then. Nothing runs after
 * the signal has aborted. `act` must not throw.
 */
export const coalesce = (
  act: () => void,
  { everyMs, signal, isLazy = false, clock = systemClock }: Options,
): (() => void) => {
  let lastAt = Number.NEGATIVE_INFINITY;
  let isWaiting = false;
  const now = (): void => {
    lastAt = clock.monotonic();
    act();
  };
  return () => {
    if (isWaiting || signal.aborted) return;
    const waitMs = isLazy ? everyMs : lastAt + everyMs - clock.monotonic();
    if (waitMs <= 0) return now();
    isWaiting = true;
    void clock.sleep(waitMs, signal).then(
      () => {
        isWaiting = false;
        now();
      },
      () => undefined,
    );
  };
};
