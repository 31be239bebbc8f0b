/**
 * Computes a schedule's ticks, which are the times at which it creates jobs. The functions never read the clock.
 *
 * An interval is counted from an anchor time (anchor + n × interval, for n ≥ 1), so its ticks are the same on every
 * replica and after every restart. Time zones and daylight saving time do not affect it.
 *
 * A cron expression uses wall-clock time in its time zone. At daylight saving transitions:
 * - A fixed time of day (values, lists or ranges, as in "30 2 * * *") ticks once a day. A skipped time ticks at the
 *   transition, and a repeated time ticks only the first time.
 * - An expression with a wildcard or step in the second, minute or hour (as in "30 * * * *") ticks in both occurrences
 *   of a repeated hour, and not in a skipped hour.
 */
import { Cron } from 'croner';
import { AppError } from '../errors/app-error';

export type Timing = { readonly cron: string; readonly zone: string } | { readonly everyMs: number };

/** A time range that excludes `afterMs` and includes `upToMs`. */
export type Span = { readonly afterMs: number; readonly upToMs: number };

export type Ticks = {
  /** Returns the first tick after this time, or null if there are no more ticks. */
  readonly next: (afterMs: number) => number | null;
  /** Returns at most `limit` of the latest ticks in the span, oldest first. */
  readonly newest: (span: Span, limit: number) => readonly number[];
};

export const INTERVAL_MIN_MS = 1_000;

/**
 * Creates the tick calculator of a schedule.
 *
 * @param anchorMs - The time from which an interval is counted. Cron expressions ignore it.
 * @throws AppError `INVALID_INPUT` if the cron expression, the time zone or the interval is invalid.
 */
export const createTicks = (timing: Timing, anchorMs: number): Ticks =>
  'cron' in timing ? cronTicks(timing) : intervalTicks(timing.everyMs, anchorMs);

/** Returns at most `count` of the next ticks after the given time. */
export const nextTicks = (ticks: Ticks, afterMs: number, count: number): readonly number[] => {
  const found: number[] = [];
  for (let tickMs = ticks.next(afterMs); tickMs !== null && found.length < count; tickMs = ticks.next(tickMs))
    found.push(tickMs);
  return found;
};

const intervalTicks = (everyMs: number, anchorMs: number): Ticks => {
  if (!Number.isSafeInteger(everyMs) || everyMs < INTERVAL_MIN_MS)
    throw new AppError('INVALID_INPUT', {
      message: `the interval must be at least ${INTERVAL_MIN_MS} ms, but is ${everyMs} ms`,
    });
  /** Returns the index of the last tick at or before this time. */
  const tickIndexAt = (ms: number): number => Math.max(0, Math.floor((ms - anchorMs) / everyMs));
  return {
    next: (afterMs) => anchorMs + (tickIndexAt(afterMs) + 1) * everyMs,
    newest: ({ afterMs, upToMs }, limit) => {
      const last = tickIndexAt(upToMs);
      const count = Math.min(limit, Math.max(0, last - tickIndexAt(afterMs)));
      return Array.from({ length: count }, (_, index) => anchorMs + (last - count + 1 + index) * everyMs);
    },
  };
};

const cronTicks = ({ cron, zone }: { readonly cron: string; readonly zone: string }): Ticks => {
  checkZone(zone);
  const pattern = parseCron(cron, zone);
  const next = (afterMs: number): number | null => pattern.nextRun(new Date(afterMs))?.getTime() ?? null;
  /** Returns the last tick before this time. */
  const previous = (ms: number): number | null => pattern.previousRuns(1, new Date(ms))[0]?.getTime() ?? null;
  return {
    next,
    newest: ({ afterMs, upToMs }, limit) => {
      const first = next(afterMs);
      if (first === null || first > upToMs) return [];
      const found: number[] = [];
      // Ticks fall on whole seconds, so the last tick up to `upToMs` is the last one before the next second.
      let tickMs = previous((Math.floor(upToMs / 1_000) + 1) * 1_000);
      for (; tickMs !== null && tickMs >= first && found.length < limit; tickMs = previous(tickMs)) found.push(tickMs);
      return found.reverse();
    },
  };
};

const parseCron = (cron: string, zone: string): Cron => {
  try {
    return new Cron(cron, { paused: true, timezone: zone, mode: '5-or-6-parts', fixedTimeRule: 'no-wildcard' });
  } catch (error) {
    throw invalidCronError(cron, error instanceof Error ? error.message.replace(/^CronPattern: /, '') : String(error));
  }
};

const invalidCronError = (cron: string, reason: string): AppError =>
  new AppError('INVALID_INPUT', {
    message: `invalid cron expression "${cron}": ${reason}`,
    hint: 'Use five fields (minute, hour, day, month, weekday), such as "0 3 * * *". An optional sixth field at the start sets the second.',
  });

const checkZone = (zone: string): void => {
  // Skip the check for the most common zone, because it takes about 0.3 ms.
  if (zone === 'UTC') return;
  try {
    new Intl.DateTimeFormat('en', { timeZone: zone });
  } catch (error) {
    throw new AppError('INVALID_INPUT', {
      message: `unknown time zone "${zone}"`,
      cause: error,
      hint: 'Use a name such as "Europe/Berlin" or "UTC".',
    });
  }
};
