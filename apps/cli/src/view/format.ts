/** Formats durations, times and counts for the CLI's text output. */

import { formatTime } from '@quorate/core/text/format';

/** Formats a duration with at most two units. For example, 75 seconds become "1 min 15 s". */
export const formatSeconds = (totalSeconds: number): string => {
  const rounded = Math.max(0, Math.round(totalSeconds));
  const unit = TIME_UNITS.find(({ size }) => rounded >= size);
  if (unit === undefined) return `${rounded} s`;
  const rest = Math.floor((rounded % unit.size) / unit.restSize);
  return `${Math.floor(rounded / unit.size)} ${unit.name}${rest === 0 ? '' : ` ${rest} ${unit.restName}`}`;
};

const TIME_UNITS = [
  { name: 'd', size: 86_400, restName: 'h', restSize: 3_600 },
  { name: 'h', size: 3_600, restName: 'min', restSize: 60 },
  { name: 'min', size: 60, restName: 's', restSize: 1 },
] as const;

/** A past event that seems further in the future than this shows that a clock is wrong, which must stay visible. */
const MAX_CLOCK_SKEW_SECONDS = 300;

/** Formats how long ago an ISO 8601 time was, such as "1 min ago". Returns "never" for null. */
export const formatTimeAgo = (iso: string | null, nowMs: number): string => {
  if (iso === null) return 'never';
  const elapsed = (nowMs - Date.parse(iso)) / 1000;
  if (elapsed < -MAX_CLOCK_SKEW_SECONDS) return formatTimeUntil(iso, nowMs);
  return elapsed < 2 ? 'now' : `${formatSeconds(elapsed)} ago`;
};

/** Formats an ISO 8601 time relative to now, such as "in 1 h" or "5 s ago". */
export const formatTimeUntil = (iso: string, nowMs: number): string => {
  const remaining = (Date.parse(iso) - nowMs) / 1000;
  return remaining <= 0 ? `${formatSeconds(-remaining)} ago` : `in ${formatSeconds(remaining)}`;
};

/** Formats a time in the local time zone, with its distance from now: "2026-01-02 04:04:05 GMT+1 (10 s ago)". */
export const formatTimestamp = (iso: string, nowMs: number, zone?: string): string => {
  const distance = Date.parse(iso) > nowMs ? formatTimeUntil(iso, nowMs) : formatTimeAgo(iso, nowMs);
  const formatter = new Intl.DateTimeFormat('sv-SE', {
    dateStyle: 'short',
    timeStyle: 'long',
    ...(zone === undefined ? {} : { timeZone: zone }),
  });
  const time = isUtc(formatter.resolvedOptions().timeZone) ? formatTime(iso) : formatter.format(Date.parse(iso));
  return `${time} (${distance})`;
};

const isUtc = (zone: string): boolean => zone === 'UTC' || zone === 'Etc/UTC' || zone === 'GMT';

/** Formats a count with a regular English noun, such as "1 use" or "3 uses". */
export const count = (amount: number, noun: string): string => `${amount} ${noun}${amount === 1 ? '' : 's'}`;
