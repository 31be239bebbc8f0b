/**
 * Parses the durations of jobs and schedules. They accept more spellings than `duration.ts`, because applications that
 * come from other job queues already use those spellings.
 */

import * as z from 'zod';
import { DAY_MS, HOUR_MS, MINUTE_MS, SECOND_MS } from '../units';

/** About 100 years, so that every due time is a valid date. */
const MAX_DURATION_MS = 36_500 * DAY_MS;
const MAX_TEXT_LENGTH = 100;

/** Months and years have no fixed length. "M" is rejected, because it means months in some libraries. */
const UNITS: readonly (readonly [RegExp, number])[] = [
  [/^(ms|msecs?|milliseconds?)$/i, 1],
  [/^(s|secs?|seconds?)$/i, SECOND_MS],
  [/^m$/, MINUTE_MS],
  [/^(mins?|minutes?)$/i, MINUTE_MS],
  [/^(h|hrs?|hours?)$/i, HOUR_MS],
  [/^(d|days?)$/i, DAY_MS],
  [/^(w|weeks?)$/i, 7 * DAY_MS],
];
const TERM = /(\d+(?:\.\d+)?|\.\d+) *([a-z]+)[ ,]*/giy;
const CLOCK_TIME = /(?<=^| )(\d+):([0-5]\d):([0-5]\d(?:\.\d+)?)$/;
const ISO_8601 = /^P((?:[\d.]+[WD])*)(?:T((?:[\d.]+[HMS])+))?$/;

/**
 * Parses a duration such as "30s", "1.5h", "1 hour 30 minutes", "2 days 01:30:00" or "PT5M" into whole milliseconds.
 * Returns null for other text. That includes a number without a unit, which means seconds in pg-boss and milliseconds
 * in BullMQ.
 */
export const parseJobDurationMs = (text: string): number | null => {
  if (text.length > MAX_TEXT_LENGTH) return null;
  const terms = text
    .trim()
    .replace(ISO_8601, (_, days: string, time = '') => `${days}${time}`.toLowerCase())
    .replace(CLOCK_TIME, '$1h $2m $3s');
  const matches = [...terms.matchAll(TERM)];
  if (terms === '' || matches.map(([term]) => term).join('') !== terms) return null;
  const ms = matches.reduce((sum, [, amount, unit = '']) => sum + Number(amount) * getUnitMs(unit), 0);
  return ms <= MAX_DURATION_MS ? Math.round(ms) : null;
};

/** Returns NaN for an unknown unit. */
const getUnitMs = (unit: string): number => UNITS.find(([names]) => names.test(unit))?.[1] ?? Number.NaN;

const createSchema = (parse: (text: string) => number | null) =>
  z
    .string()
    .transform((text, context) => {
      const ms = parse(text);
      if (ms !== null) return ms;
      context.addIssue({ code: 'custom', message: 'must be a duration such as 500ms, 30s, 15m, 6h or 7d' });
      return z.NEVER;
    })
    .meta({ duration: true });

/** Parses a duration into milliseconds, with {@link parseJobDurationMs}. */
export const JobDurationSchema = createSchema(parseJobDurationMs);

/** Like `JobDurationSchema`, but a negative duration becomes 0, because a delay is often computed from a past time. */
export const DelaySchema = createSchema((text) => {
  if (!text.startsWith('-')) return parseJobDurationMs(text);
  return parseJobDurationMs(text.slice(1)) === null ? null : 0;
});
