/** Throttles an action that depends only on the current state, so that many triggers can be combined into one run. */
import { type Clock, systemClock } from './clock';

/** If `isLazy` is true, the action never runs immediately: the first call also waits for `everyMs`. */
type Options = {
  readonly everyMs: number;
  readonly signal: AbortSignal;
  readonly isLazy?: boolean;
  readonly clock?: Pick<Clock, 'monotonic' | 'sleep'>;
};

/**
 * Returns a function that triggers `action` at most once per `everyMs`.
 *
 * A call runs the action immediately if it has not run for `everyMs`. Otherwise the action runs once at the end of the
 * interval, for all calls until then. Nothing runs after the signal has aborted. `action` must not throw.
 */
export const coalesce = (
  action: () => void,
  { everyMs, signal, isLazy = false, clock = systemClock }: Options,
): (() => void) => {
  let lastRunAtMs = Number.NEGATIVE_INFINITY;
  let isWaiting = false;
  const runNow = (): void => {
    lastRunAtMs = clock.monotonic();
    action();
  };
  return () => {
    if (isWaiting || signal.aborted) return;
    const waitMs = isLazy ? everyMs : lastRunAtMs + everyMs - clock.monotonic();
    if (waitMs <= 0) return runNow();
    isWaiting = true;
    void clock.sleep(waitMs, signal).then(
      () => {
        isWaiting = false;
        runNow();
      },
      () => undefined,
    );
  };
};
