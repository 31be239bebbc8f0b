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
 *
 * Every search is bounded, because it runs on the main thread for a caller's expression. Only this file may use the cron
 * library.
 */

import { Cron, CronPattern } from 'croner';
import { AppError } from '../errors/app-error';
import { DAY_MS } from '../units';
import { toStandardCron } from './cron-dialects';
import { createOffsetReader } from './time-zone';

export type Timing = { readonly cron: string; readonly zone: string } | { readonly everyMs: number };

/** A time range that excludes `afterMs` and includes `upToMs`. */
export type Span = { readonly afterMs: number; readonly upToMs: number };

export type Ticks = {
  /** Returns the first tick after this time, or null if the next `SEARCH_YEARS` calendar years have none. */
  readonly next: (afterMs: number) => number | null;
  /** Returns at most `limit` of the latest ticks in the span, oldest first. */
  readonly newest: (span: Span, limit: number) => readonly number[];
};

export const INTERVAL_MIN_MS = 1_000;
/** The weekdays of the calendar usually repeat after 28 years. */
const SEARCH_YEARS = 30;
const SEARCH_MS = SEARCH_YEARS * 366 * DAY_MS;
const CRON_OPTIONS = { mode: '5-or-6-parts', fixedTimeRule: 'no-wildcard' } as const;

/**
 * Creates the tick calculator of a schedule.
 *
 * @param anchorMs - The time from which an interval is counted. Cron expressions ignore it.
 * @throws AppError `INVALID_INPUT` if the cron expression, the time zone or the interval is invalid.
 */
export const createTicks = (timing: Timing, anchorMs: number): Ticks =>
  'cron' in timing ? cronTicks(timing) : intervalTicks(timing.everyMs, anchorMs);

/** Returns at most `count` of the next ticks after the given time. The list ends once it covers `SEARCH_YEARS`. */
export const nextTicks = (ticks: Ticks, afterMs: number, count: number): readonly number[] => {
  const found: number[] = [];
  let tickMs: number | null = afterMs;
  while (tickMs !== null && found.length < count && tickMs < afterMs + SEARCH_MS) {
    tickMs = ticks.next(tickMs);
    if (tickMs !== null) found.push(tickMs);
  }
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
  const timeZone = resolveZone(zone);
  const onceMs = parseCron(cron, timeZone).getOnce()?.getTime();
  // The library also accepts a single date in place of an expression.
  const next: Ticks['next'] =
    onceMs === undefined
      ? createSearch(toStandardCron(cron), timeZone)
      : (afterMs) => (onceMs > afterMs ? onceMs : null);
  // The later half of the span is searched first, so the work depends on the limit and not on the number of ticks.
  const newest: Ticks['newest'] = ({ afterMs, upToMs }, limit) => {
    const first = limit > 0 ? next(afterMs) : null;
    if (first === null || first > upToMs) return [];
    const middleMs = Math.floor((first + upToMs) / 2);
    const later = newest({ afterMs: middleMs, upToMs }, limit);
    return [first, ...newest({ afterMs: first, upToMs: middleMs }, limit - later.length), ...later].slice(-limit);
  };
  return { next, newest };
};

/** The library matches wall-clock times within a range of years, and this function converts them to real times. */
const createSearch = (cron: string, zone: string): Ticks['next'] => {
  const { pattern, isFixedTime } = new CronPattern(cron, undefined, CRON_OPTIONS);
  const sixFields = ['0', ...pattern.trim().split(/\s+/)].slice(-6).join(' ');
  const getOffsetMs = createOffsetReader(zone);
  let calendar: { readonly year: number; readonly cron: Cron } | undefined;
  return (afterMs) => {
    const year = new Date(afterMs).getUTCFullYear();
    if (calendar?.year !== year)
      calendar = { year, cron: new Cron(`${sixFields} ${year - 1}-${year + SEARCH_YEARS}`, { utcOffset: 0 }) };
    let fromMs = (Math.floor(afterMs / 1_000) + 1) * 1_000;
    // Each step searches a period that has one UTC offset.
    while (Number.isFinite(fromMs)) {
      const { atMs, oldOffsetMs, newOffsetMs } = findTransition(getOffsetMs, fromMs);
      const isPast = atMs <= fromMs;
      const offsetMs = isPast ? newOffsetMs : oldOffsetMs;
      // A fixed time continues from the wall-clock time at which the transition began.
      const continues = isFixedTime && isPast && (fromMs === atMs || fromMs + offsetMs < atMs + oldOffsetMs);
      const wallMs = continues ? atMs + oldOffsetMs : fromMs + offsetMs;
      const matchMs = calendar.cron.nextRun(new Date(wallMs - 1_000))?.getTime() ?? Infinity;
      const tickMs = Math.max(fromMs, matchMs - offsetMs);
      if (!isPast && atMs <= tickMs) fromMs = atMs;
      else if (tickMs <= fromMs + DAY_MS) return tickMs;
      else fromMs = tickMs - DAY_MS;
    }
    return null;
  };
};

/** Finds a change of the UTC offset within a day of a whole second. Without a change, `atMs` is infinite. */
const findTransition = (getOffsetMs: (ms: number) => number, nearMs: number) => {
  let beforeMs = nearMs - DAY_MS;
  let atMs = nearMs + DAY_MS;
  const offsets = { oldOffsetMs: getOffsetMs(beforeMs), newOffsetMs: getOffsetMs(atMs) };
  if (offsets.oldOffsetMs === offsets.newOffsetMs) return { ...offsets, atMs: Infinity };
  while (atMs - beforeMs > 1_000) {
    const middleMs = Math.floor((beforeMs + atMs) / 2_000) * 1_000;
    if (getOffsetMs(middleMs) === offsets.oldOffsetMs) beforeMs = middleMs;
    else atMs = middleMs;
  }
  return { ...offsets, atMs };
};

const parseCron = (cron: string, zone: string): Cron => {
  try {
    return new Cron(toStandardCron(cron), { ...CRON_OPTIONS, timezone: zone });
  } catch (error) {
    throw invalidCronError(cron, error instanceof Error ? error.message.replace(/^CronPattern: /, '') : String(error));
  }
};

const invalidCronError = (cron: string, reason: string): AppError =>
  new AppError('INVALID_INPUT', {
    message: `invalid cron expression "${cron}": ${reason}`,
    hint: 'Use five fields (minute, hour, day, month, weekday), such as "0 3 * * *". An optional sixth field at the start sets the second.',
  });

/** Returns the canonical name of a time zone. */
const resolveZone = (zone: string): string => {
  // Skip the check for the most common zone, because it takes about 0.3 ms.
  if (zone === 'UTC') return zone;
  try {
    return new Intl.DateTimeFormat('en', { timeZone: zone }).resolvedOptions().timeZone;
  } catch (error) {
    throw new AppError('INVALID_INPUT', {
      message: `unknown time zone "${zone}"`,
      cause: error,
      hint: 'Use a name such as "Europe/Berlin" or "UTC".',
    });
  }
};
