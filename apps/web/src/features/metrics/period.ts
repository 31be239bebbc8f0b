/** The time range that all history charts of a page show, and its form in the URL and in API requests. */

import { HISTORY_DAYS } from '@quorate/core/api/history-metrics';
import { DAY_MS, MINUTE_MS } from '@quorate/core/units';

const MIN_LENGTH_MS = 10 * MINUTE_MS;
export const MAX_LENGTH_MS = HISTORY_DAYS * DAY_MS;

/** The length of each preset in milliseconds. */
export const PRESETS = { hour: 60 * MINUTE_MS, day: DAY_MS, week: 7 * DAY_MS, month: 30 * DAY_MS, year: 365 * DAY_MS };
export type Preset = keyof typeof PRESETS;

/** Two times in Unix milliseconds. */
export type Interval = { readonly fromMs: number; readonly toMs: number };
/** A preset ends now and moves with the clock. An interval is fixed. */
export type Period = Preset | Interval;

/** Reads the URL parameters `range`, or `from` and `to`. Returns `fallback` if they are missing or invalid. */
export const parsePeriod = (query: URLSearchParams, fallback: Preset): Period => {
  const fromMs = Date.parse(query.get('from') ?? '');
  const toMs = Date.parse(query.get('to') ?? '');
  if (fromMs > 0 && toMs > fromMs && toMs < Date.UTC(9999)) return toWholeMinutes({ fromMs, toMs });
  const range = query.get('range') ?? '';
  return Object.hasOwn(PRESETS, range) ? (range as Preset) : fallback;
};

/** Returns the URL parameters of a period. */
export const toPeriodParams = (period: Period): Record<string, string> =>
  typeof period === 'string' ? { range: period } : { from: formatMinute(period.fromMs), to: formatMinute(period.toMs) };

/** Adds a period to a path that has a query string, so that the linked page shows the same time range. */
export const withPeriod = (path: string, period: Period): string =>
  `${path}&${new URLSearchParams(toPeriodParams(period))}`;

/** Returns the `span` and `until` fields of a history request. */
export const toPeriodInput = (period: Period): { readonly span: string; readonly until?: string } =>
  typeof period === 'string'
    ? { span: `${PRESETS[period] / MINUTE_MS}m` }
    : { span: `${(period.toMs - period.fromMs) / MINUTE_MS}m`, until: new Date(period.toMs).toISOString() };

export const toInterval = (period: Period, nowMs: number): Interval =>
  typeof period === 'string' ? { fromMs: nowMs - PRESETS[period], toMs: nowMs } : period;

/** Extends an interval to whole minutes, and moves its start if it is too short or too long for a chart. */
export const toWholeMinutes = ({ fromMs, toMs }: Interval): Interval => {
  const endMs = Math.ceil(toMs / MINUTE_MS) * MINUTE_MS;
  const lengthMs = Math.ceil((endMs - fromMs) / MINUTE_MS) * MINUTE_MS;
  return { fromMs: endMs - Math.min(MAX_LENGTH_MS, Math.max(MIN_LENGTH_MS, lengthMs)), toMs: endMs };
};

/** Returns an interval that is three times as long, has the same center if possible, and does not end after `nowMs`. */
export const zoomOut = ({ fromMs, toMs }: Interval, nowMs: number): Interval => {
  const lengthMs = toMs - fromMs;
  const endMs = Math.min(nowMs, toMs + lengthMs);
  return toWholeMinutes({ fromMs: endMs - 3 * lengthMs, toMs: endMs });
};

const formatMinute = (atMs: number): string => `${new Date(atMs).toISOString().slice(0, 16)}Z`;
