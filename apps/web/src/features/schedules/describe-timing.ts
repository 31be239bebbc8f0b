/** When a schedule runs, in words, for the expressions that people write most; others are shown as they are. Pure. */
import type { Schedule } from '@quorate/core/api/schedules';
import { formatList } from '../../lib/format';

const DAYS = ['Sunday', 'Monday', 'Tuesday', 'Wednesday', 'Thursday', 'Friday', 'Saturday', 'Sunday'] as const;
const DAY_NAMES: readonly string[] = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];

/** "Every day at 03:00, Europe/Berlin", "Every 5 minutes", or the expression. */
export const describeTiming = (timing: Schedule['timing']): string => {
  if ('everyMs' in timing) return `Every ${tellMs(timing.everyMs)}`;
  const words = describeCron(timing.cron);
  if (words === null) return `${timing.cron}, ${timing.zone}`;
  return / at \d\d:\d\d$/.test(words) ? `${words}, ${timing.zone}` : words;
};

/** Null for what is not one of the usual forms. */
export const describeCron = (cron: string): string | null => {
  const [minute = '', hour = '', day = '', month = '', weekday = '', rest] = cron.trim().split(/\s+/);
  if (rest !== undefined || weekday === '' || month !== '*') return null;
  const everyDay = day === '*' && weekday === '*';
  const minutes = /^\*\/(\d{1,2})$/.exec(minute)?.[1];
  if (hour === '*' && everyDay) {
    if (minute === '*') return 'Every minute';
    if (minutes !== undefined && 60 % Number(minutes) === 0) return `Every ${minutes} minutes`;
    return isNumber(minute) ? `Every hour at minute ${Number(minute)}` : null;
  }
  if (!isNumber(minute) || !isNumber(hour)) return null;
  const at = `at ${hour.padStart(2, '0')}:${minute.padStart(2, '0')}`;
  if (everyDay) return `Every day ${at}`;
  if (day === '*') return tellWeekdays(weekday, at);
  return weekday === '*' && isNumber(day) ? `On day ${Number(day)} of every month ${at}` : null;
};

const tellWeekdays = (field: string, at: string): string | null => {
  if (field === '1-5' || field.toLowerCase() === 'mon-fri') return `Monday to Friday ${at}`;
  const days = field
    .split(',')
    .map((one) => (isNumber(one) ? DAYS[Number(one)] : DAYS[DAY_NAMES.indexOf(one.toLowerCase())]));
  return days.every((day) => day !== undefined) ? `Every ${formatList(days as string[])} ${at}` : null;
};

const isNumber = (field: string): boolean => /^\d{1,2}$/.test(field);

const UNITS = [
  [86_400_000, 'day'],
  [3_600_000, 'hour'],
  [60_000, 'minute'],
  [1_000, 'second'],
] as const;

const tellMs = (ms: number): string => {
  const [size, unit] = UNITS.find(([of]) => ms % of === 0) ?? [1, 'millisecond'];
  const count = ms / size;
  return count === 1 ? unit : `${count} ${unit}s`;
};
