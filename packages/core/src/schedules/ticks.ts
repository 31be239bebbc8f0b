/**
 * When a schedule ticks. Pure: the time is always passed in.
 *
 * An interval is counted from its anchor, so that its ticks are the same on every replica and after every restart: anchor + n × interval, n ≥ 1.
 * It knows no time zone and no summer time.
 *
 * A cron expression means wall-clock time in its zone. Where the hours are values, lists or ranges ("30 2 * * *"), it is about a time of day, and
 * each of them comes once a day: when the clocks skip it, it ticks in the moment they are moved; when they repeat it, it ticks the first time.
 * With a wildcard or a step in second, minute or hour ("30 * * * *") it is about what passes: it ticks in both passes of a repeated hour, and
 * not at all in a skipped one.
 */
import { Cron } from 'croner';
import { AppError } from '../errors/app-error';

export type Timing = { readonly cron: string; readonly zone: string } | { readonly everyMs: number };

/** After `afterMs`, up to and including `upToMs`. */
export type Span = { readonly afterMs: number; readonly upToMs: number };

export type Ticks = {
  /** The first tick after this time; null: there is none any more. */
  readonly next: (afterMs: number) => number | null;
  /** The newest ticks of a span, oldest first, at most `limit`. */
  readonly newest: (span: Span, limit: number) => readonly number[];
};

/** An interval is at least this long. */
export const INTERVAL_MIN_MS = 1_000;

/** Throws INVALID_INPUT when the expression, its zone or the interval says no time. */
export const ticksOf = (timing: Timing, anchorMs: number): Ticks =>
  'cron' in timing ? cronTicks(timing) : intervalTicks(timing.everyMs, anchorMs);

/** The next ticks after a time, at most `count`. */
export const nextTicks = (ticks: Ticks, afterMs: number, count: number): readonly number[] => {
  const found: number[] = [];
  for (let at = ticks.next(afterMs); at !== null && found.length < count; at = ticks.next(at)) found.push(at);
  return found;
};

const intervalTicks = (everyMs: number, anchorMs: number): Ticks => {
  if (!Number.isSafeInteger(everyMs) || everyMs < INTERVAL_MIN_MS)
    throw new AppError('INVALID_INPUT', {
      message: `the interval must be at least ${INTERVAL_MIN_MS} ms, but is ${everyMs} ms`,
    });
  /** Number of the last tick up to and including this time. */
  const numberAt = (ms: number): number => Math.max(0, Math.floor((ms - anchorMs) / everyMs));
  return {
    next: (afterMs) => anchorMs + (numberAt(afterMs) + 1) * everyMs,
    newest: ({ afterMs, upToMs }, limit) => {
      const last = numberAt(upToMs);
      const count = Math.min(limit, Math.max(0, last - numberAt(afterMs)));
      return Array.from({ length: count }, (_, at) => anchorMs + (last - count + 1 + at) * everyMs);
    },
  };
};

const cronTicks = ({ cron, zone }: { readonly cron: string; readonly zone: string }): Ticks => {
  checkZone(zone);
  const pattern = parseCron(cron, zone);
  const next = (afterMs: number): number | null => pattern.nextRun(new Date(afterMs))?.getTime() ?? null;
  /** The last tick before this time. */
  const before = (ms: number): number | null => pattern.previousRuns(1, new Date(ms))[0]?.getTime() ?? null;
  return {
    next,
    newest: ({ afterMs, upToMs }, limit) => {
      const first = next(afterMs);
      if (first === null || first > upToMs) return [];
      const found: number[] = [];
      // Ticks stand on whole seconds: the last one up to now is the last one before the next second.
      let at = before((Math.floor(upToMs / 1_000) + 1) * 1_000);
      for (; at !== null && at >= first && found.length < limit; at = before(at)) found.push(at);
      return found.reverse();
    },
  };
};

const parseCron = (cron: string, zone: string): Cron => {
  // Nicknames such as "@daily" would be one more way to write the same.
  if (cron.trim().startsWith('@')) throw refused(cron, 'macros such as @daily are not supported');
  try {
    return new Cron(cron, { paused: true, timezone: zone, mode: '5-or-6-parts', fixedTimeRule: 'no-wildcard' });
  } catch (error) {
    throw refused(cron, error instanceof Error ? error.message.replace(/^CronPattern: /, '') : String(error));
  }
};

const refused = (cron: string, why: string): AppError =>
  new AppError('INVALID_INPUT', {
    message: `invalid cron expression "${cron}": ${why}`,
    hint: 'Use five fields (minute, hour, day, month, weekday), such as "0 3 * * *". An optional sixth field at the start sets the second.',
  });

const checkZone = (zone: string): void => {
  // The usual one. To ask takes a third of a millisecond.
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
