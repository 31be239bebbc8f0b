// The standard way to run a periodic background task, such as a reconciler. `runLoop` provides scheduling, wake-ups,
// retries with backoff and failure logging.

import { type Alarm, createAlarm } from './alarm';
import { delayUntilAlignedTick } from './aligned-tick';
import { type Backoff, createBackoff } from './backoff';
import { type Clock, systemClock } from './clock';
import { createFailureLog } from './failure-log';
import type { Feed } from './feed';
import type { Logger } from './logger';
import { getRetryAfterMs } from './retry-after';

/** A feed whose value changes whenever something that a loop reads may have changed. */
export type Changes = Pick<Feed<unknown>, 'get' | 'watch'>;

/**
 * Stops the ticks of a loop that would only read the same state again. The loop continues with the first change, but
 * not before its next tick is due, so `everyMs` still limits its rate. Wake-ups and retries are never delayed.
 */
export type Pause = {
  /** If this is undefined, the loop never pauses. */
  readonly until: Changes | undefined;
  /** Returns true while work is in progress, or while the loop reads something that `until` does not cover. */
  readonly unless?: () => boolean;
  /** The longest time from one iteration to the next, for a result that also depends on time. Default: 5 minutes. */
  readonly maxMs?: number;
};

export type LoopOptions = {
  readonly name: string;
  /** The interval between ticks. A function is called again before each wait. */
  readonly everyMs: number | (() => number);
  readonly signal: AbortSignal;
  readonly logger: Pick<Logger, 'warn' | 'info'>;
  /** Runs one iteration. It must find the pending work itself, be idempotent, and leave retries to the loop. */
  readonly run: (signal: AbortSignal) => unknown;
  /** Sources of wake-ups: each item that a source yields wakes the loop. `done` does not wait for the sources. */
  readonly wake?: AsyncIterable<unknown> | readonly AsyncIterable<unknown>[];
  readonly clock?: Clock;
  readonly pause?: Pause;
  /**
   * The fraction by which the interval varies randomly. By default, intervals of whole seconds up to one minute are
   * aligned with the ticks of other loops instead, and all other intervals vary by 0.1.
   */
  readonly jitter?: number;
  /** The retry delays. Default: from 1 s (or the interval, if shorter) up to 30 s (or the interval, if longer). */
  readonly backoff?: { readonly baseMs: number; readonly maxMs: number };
  readonly random?: () => number;
};

/** A handle to a running loop. */
export type Loop = {
  /** Requests an iteration soon. Any number of calls during an iteration cause exactly one more iteration. */
  readonly wake: () => void;
  /** Resolves when the signal has aborted and the last iteration has finished. Never rejects. */
  readonly done: Promise<void>;
};

const DEFAULT_MAX_PAUSE_MS = 300_000;
/** A loop's ticks are aligned to the largest of these grids that divides its interval. */
const TICK_GRIDS_MS = [10_000, 5_000, 2_000, 1_000];
const MAX_ALIGNED_INTERVAL_MS = 60_000;

/**
 * Starts a loop that runs immediately, and then on each tick or wake-up until the signal aborts. Iterations never
 * overlap, and a failed iteration is retried with backoff.
 *
 * During backoff, a wake-up shortens the wait to the base delay but not to zero, so that frequent wake-ups cannot make
 * a failing loop spin.
 */
export const runLoop = (options: LoopOptions): Loop => {
  const { name, signal, clock = systemClock, random = Math.random } = options;
  const everyMs = (): number => (typeof options.everyMs === 'number' ? options.everyMs : options.everyMs());
  const retry = options.backoff ?? { baseMs: Math.min(1_000, everyMs()), maxMs: Math.max(30_000, everyMs()) };
  const backoff = createBackoff({ ...retry, random });
  const alarm = createAlarm(signal, clock);
  const pause = createPause(options.pause, { alarm, clock, signal });
  const failures = createFailureLog(options.logger, name, clock);
  let consecutiveFailures = 0;
  let retryAfterMs = 0;

  const runIteration = async (): Promise<void> => {
    pause.beginIteration();
    alarm.clear();
    try {
      await options.run(signal);
      failures.succeeded(consecutiveFailures);
      backoff.reset();
      consecutiveFailures = 0;
    } catch (error) {
      // An error after the abort is a consequence of the cancellation, not a failure.
      if (signal.aborted) return;
      consecutiveFailures += 1;
      failures.failed(error, consecutiveFailures);
      retryAfterMs = getRetryAfterMs(error);
    }
  };

  const waitForNextIteration = async (): Promise<void> => {
    if (consecutiveFailures > 0) return backOff({ alarm, backoff, baseMs: retry.baseMs, retryAfterMs, clock, signal });
    const isWoken = await alarm.sleep(delayUntilNextTick(everyMs(), clock.monotonic(), options));
    if (!isWoken) return pause.wait();
  };

  const main = async (): Promise<void> => {
    while (!signal.aborted) {
      await runIteration();
      if (signal.aborted) break;
      await waitForNextIteration();
    }
  };

  // The sources are not awaited, so that one that ignores the signal cannot delay shutdown. `wakeOnItems` never
  // rejects.
  for (const source of [options.wake ?? []].flat()) void wakeOnItems(source, alarm, failures.wakeFailed);
  // Let `runLoop` return first, so that `run` can use the loop's handle. Unlike an `await`, this callback also keeps the
  // loop's CPU time from being attributed to a request that happens to start the loop.
  const done = new Promise<void>((resolve) => queueMicrotask(() => resolve(main())));
  return Object.freeze({ wake: alarm.ring, done });
};

const createPause = (
  { until, unless, maxMs = DEFAULT_MAX_PAUSE_MS }: Pause = { until: undefined },
  { alarm, clock, signal }: { readonly alarm: Alarm; readonly clock: Clock; readonly signal: AbortSignal },
) => {
  /** The state before the last iteration, so that a change during the iteration causes another one. */
  let before: { readonly value: unknown; readonly atMs: number } | null = null;
  let isPaused = false;
  const isChanged = (): boolean => before?.value !== until?.get();
  const endOnChange = async (changes: Changes): Promise<void> => {
    for await (const _ of changes.watch(signal)) if (isPaused && isChanged()) alarm.ring();
  };
  if (until !== undefined) void endOnChange(until);
  return {
    beginIteration: (): void => {
      before = until === undefined || unless?.() ? null : { value: until.get(), atMs: clock.monotonic() };
    },
    /** Call this when a tick is due. Resolves when the loop must run. */
    wait: async (): Promise<void> => {
      if (before === null || isChanged() || unless?.()) return;
      const remainingMs = before.atMs + maxMs - clock.monotonic();
      isPaused = true;
      if (remainingMs > 0) await alarm.sleep(remainingMs);
      isPaused = false;
    },
  };
};

const delayUntilNextTick = (
  everyMs: number,
  nowMs: number,
  { jitter, random = Math.random }: Pick<LoopOptions, 'jitter' | 'random'>,
): number => {
  const gridMs =
    jitter === undefined && everyMs > 0 && everyMs <= MAX_ALIGNED_INTERVAL_MS
      ? TICK_GRIDS_MS.find((ms) => everyMs % ms === 0)
      : undefined;
  if (gridMs === undefined) return everyMs * (1 + (jitter ?? 0.1) * (2 * random() - 1));
  return delayUntilAlignedTick(everyMs, gridMs, nowMs);
};

const backOff = async (deps: {
  alarm: Alarm;
  backoff: Backoff;
  baseMs: number;
  retryAfterMs: number;
  clock: Clock;
  signal: AbortSignal;
}): Promise<void> => {
  const delayMs = deps.backoff.next();
  // A wake-up never shortens the delay that a remote server asked for.
  const minDelayMs = Math.max(Math.min(delayMs, deps.baseMs), deps.retryAfterMs);
  await deps.clock.sleep(minDelayMs, deps.signal).catch(() => undefined);
  if (delayMs > minDelayMs) await deps.alarm.sleep(delayMs - minDelayMs);
};

const wakeOnItems = async (
  source: AsyncIterable<unknown>,
  alarm: Alarm,
  onError: (error: unknown) => void,
): Promise<void> => {
  try {
    for await (const _ of source) alarm.ring();
  } catch (error) {
    onError(error);
  }
};
