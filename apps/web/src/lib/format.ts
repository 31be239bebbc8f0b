/**
 * Pure functions that format numbers, times and names as English text. The output does not depend on the browser's
 * locale, so all users of a cluster see the same text.
 */

import { capitalize, formatBytes } from '@quorate/core/text/format';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '@quorate/core/units';
import type { TimeZone } from './time-zone';

export { capitalize, formatBytes };

/**
 * Groups digits with a narrow no-break space: 1234567 → "1 234 567". Also accepts a string, because Raft indexes can
 * exceed 2^53.
 */
export const formatCount = (count: number | string): string => String(count).replace(/\B(?=(\d{3})+$)/g, '\u202f');

/** Formats a short duration: 0.42 → "0.4 ms", 12.3 → "12 ms", 1840 → "1.8 s". */
export const formatRoundTrip = (ms: number): string => {
  if (ms < 10) return `${ms.toFixed(1)} ms`;
  if (ms < 1000) return `${Math.round(ms)} ms`;
  return `${(ms / 1000).toFixed(1)} s`;
};

/**
 * Formats a duration with a single unit: "40 s", "3 min", "2 h" or "4 d". From 10 seconds up, seconds are rounded to
 * multiples of 5 so that the page does not flicker.
 */
export const formatSpan = (ms: number): string => {
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 10) return `${seconds} s`;
  if (ms < MINUTE_MS) return `${Math.min(55, Math.round(seconds / 5) * 5)} s`;
  if (ms < HOUR_MS) return `${Math.round(ms / MINUTE_MS)} min`;
  if (ms < 2 * DAY_MS) return `${Math.round(ms / HOUR_MS)} h`;
  return `${Math.round(ms / DAY_MS)} d`;
};

/**
 * Formats large byte and millisecond counts inside a sentence: "16056320 bytes" → "15.3 MiB". Events that earlier
 * releases stored contain such values.
 */
export const formatRawAmounts = (text: string): string =>
  text.replaceAll(/(?<![\w.])(\d{4,}) (bytes|ms)\b/g, (_match, digits: string, unit: string) => {
    const amount = Number(digits);
    if (unit === 'bytes') return formatBytes(amount);
    return amount < MINUTE_MS ? formatRoundTrip(amount) : formatSpan(amount);
  });

/** Formats a time relative to now: "just now", "20 s ago", "3 min ago" or "in 3 min". */
export const formatRelative = (atMs: number, nowMs: number): string => {
  const age = nowMs - atMs;
  if (Math.abs(age) < 10_000) return 'just now';
  return age > 0 ? `${formatSpan(age)} ago` : `in ${formatSpan(-age)}`;
};

/** A past event that seems further in the future than this shows that a clock is wrong, which must stay visible. */
const MAX_CLOCK_SKEW_MS = 5 * MINUTE_MS;

/** Formats the time of a past event like `formatRelative`, but as "just now" if `nowMs` is slightly behind. */
export const formatPast = (atMs: number, nowMs: number): string =>
  formatRelative(atMs - nowMs <= MAX_CLOCK_SKEW_MS ? Math.min(atMs, nowMs) : atMs, nowMs);

/** Formats a date and time with the time zone: "2026-11-21 14:03:22 UTC" or "2026-11-21 15:03:22 UTC+1". */
export const formatTimestamp = (atMs: number, zone: TimeZone): string =>
  `${formatDate(atMs, zone)} ${formatClock(atMs, zone)} ${formatZone(atMs, zone)}`;

/** Formats the time of day, such as "14:03:22". */
export const formatClock = (atMs: number, zone: TimeZone): string => toZonedIsoString(atMs, zone).slice(11, 19);

/** Formats the date, such as "2026-11-21". */
export const formatDate = (atMs: number, zone: TimeZone): string => toZonedIsoString(atMs, zone).slice(0, 10);

/** Formats the time of day, preceded by the date unless the date is today. */
export const formatShortTime = (atMs: number, nowMs: number, zone: TimeZone): string =>
  formatDate(atMs, zone) === formatDate(nowMs, zone)
    ? formatClock(atMs, zone)
    : `${formatDate(atMs, zone)} ${formatClock(atMs, zone)}`;

/** Shortens a long ID to its first and last characters, such as "8e9e05c5…91d2". */
export const formatShortId = (id: string): string => (id.length <= 14 ? id : `${id.slice(0, 8)}…${id.slice(-4)}`);

/** Formats a count with a regular noun: "1 replica", "3 replicas". */
export const formatPlural = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;

/** Capitalizes the text, unless its first word is a case-sensitive name such as etcd, quorated, r3 or --force. */
export const capitalizeSentence = (text: string): string => {
  const [first = ''] = text.split(' ');
  return !/^[a-z]+[,:]?$/.test(first) || /^(etcd(utl|ctl)?|quorated?)\b/.test(first) ? text : capitalize(text);
};

/** Joins items as in English prose: "r1", "r1 and r2", "r1, r2 and r3". */
export const formatList = (items: readonly string[], conjunction: 'and' | 'or' = 'and'): string => {
  if (items.length < 2) return items.join('');
  return `${items.slice(0, -1).join(', ')} ${conjunction} ${items[items.length - 1]}`;
};

/** Returns the time in the given zone in ISO 8601 format. Callers must ignore the trailing "Z". */
const toZonedIsoString = (atMs: number, zone: TimeZone): string => {
  const shiftMs = zone === 'utc' ? 0 : new Date(atMs).getTimezoneOffset() * MINUTE_MS;
  return new Date(atMs - shiftMs).toISOString();
};

const formatZone = (atMs: number, zone: TimeZone): string => {
  if (zone === 'utc') return 'UTC';
  const minutes = -new Date(atMs).getTimezoneOffset();
  if (minutes === 0) return 'UTC+0';
  const offsetHours = Math.trunc(Math.abs(minutes) / 60);
  const offsetMinutes = Math.abs(minutes) % 60;
  return `UTC${minutes < 0 ? '−' : '+'}${offsetHours}${offsetMinutes === 0 ? '' : `:${String(offsetMinutes).padStart(2, '0')}`}`;
};
