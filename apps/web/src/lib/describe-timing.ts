/**
 * Describes a schedule's timing in English. Only common cron expressions are translated, and others are shown
 * unchanged.
 */

import type { Schedule } from '@quorate/core/api/schedules';
import { toStandardCron } from '@quorate/core/schedules/cron-dialects';
import { formatList } from './format';

const DAYS = ['Sunday', 'Monday', 'Tuesday', 'Wednesday', 'Thursday', 'Friday', 'Saturday', 'Sunday'] as const;
const DAY_NAMES: readonly string[] = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];

/**
 * Describes a timing, for example "Every day at 03:00, Europe/Berlin" or "Every 5 minutes". Falls back to the cron
 * expression and its time zone.
 */
export const describeTiming = (timing: Schedule['timing']): string => {
  if ('everyMs' in timing) return `Every ${formatInterval(timing.everyMs)}`;
  const description = describeCron(timing.cron);
  if (description === null) return `${timing.cron}, ${timing.zone}`;
  return / at \d\d:\d\d$/.test(description) ? `${description}, ${timing.zone}` : description;
};

/** Describes a five-field cron expression, or returns null if it does not match a common pattern. */
export const describeCron = (cron: string): string | null => {
  const [minute = '', hour = '', day = '', month = '', weekday = '', rest] = toStandardCron(cron).trim().split(/\s+/);
  if (rest !== undefined || weekday === '' || month !== '*') return null;
  const everyDay = day === '*' && weekday === '*';
  const minutes = /^(?:\*|0?0-59)\/(\d{1,2})$/.exec(minute)?.[1];
  if (hour === '*' && everyDay) {
    if (minute === '*') return 'Every minute';
    if (minutes !== undefined && 60 % Number(minutes) === 0) return `Every ${minutes} minutes`;
    return isNumber(minute) ? `Every hour at minute ${Number(minute)}` : null;
  }
  if (!isNumber(minute) || !isNumber(hour)) return null;
  const timeText = `at ${hour.padStart(2, '0')}:${minute.padStart(2, '0')}`;
  if (everyDay) return `Every day ${timeText}`;
  if (day === '*') return describeWeekdays(weekday, timeText);
  return weekday === '*' && isNumber(day) ? `On day ${Number(day)} of every month ${timeText}` : null;
};

const describeWeekdays = (field: string, timeText: string): string | null => {
  if (field === '1-5' || field.toLowerCase() === 'mon-fri') return `Monday to Friday ${timeText}`;
  const days = field
    .split(',')
    .map((value) => (isNumber(value) ? DAYS[Number(value)] : DAYS[DAY_NAMES.indexOf(value.toLowerCase())]));
  return days.every((day) => day !== undefined) ? `Every ${formatList(days as string[])} ${timeText}` : null;
};

const isNumber = (field: string): boolean => /^\d{1,2}$/.test(field);

const UNITS = [
  [86_400_000, 'day'],
  [3_600_000, 'hour'],
  [60_000, 'minute'],
  [1_000, 'second'],
] as const;

const formatInterval = (ms: number): string => {
  const [size, unit] = UNITS.find(([unitMs]) => ms % unitMs === 0) ?? [1, 'millisecond'];
  const count = ms / size;
  return count === 1 ? unit : `${count} ${unit}s`;
};
