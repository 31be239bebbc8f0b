/** Converts between the cron expression of a backup policy and the presets of its form. */

/** A preset with a time is the weekday field of the expression. */
export const SCHEDULE_PRESETS = [
  { value: 'hourly', label: 'Every hour' },
  { value: 'six-hourly', label: 'Every 6 hours' },
  { value: '*', label: 'Every day' },
  { value: '1-5', label: 'Monday to Friday' },
  { value: '0', label: 'Every Sunday' },
  { value: 'custom', label: 'Custom (cron)' },
];
const INTERVALS: Readonly<Record<string, string>> = { hourly: '0 * * * *', 'six-hourly': '0 */6 * * *' };
const DEFAULT_TIME = '03:00';

/** `time` is HH:MM. */
export type ScheduleDraft = { readonly preset: string; readonly time: string };

export const hasTime = (preset: string): boolean => preset !== 'custom' && !(preset in INTERVALS);

export const toScheduleDraft = (cron: string): ScheduleDraft => {
  const [, minute, hour, days] = /^(\d\d?) (\d\d?) \* \* (\*|1-5|0)$/.exec(cron) ?? [];
  if (minute && hour && days) return { preset: days, time: `${hour.padStart(2, '0')}:${minute.padStart(2, '0')}` };
  return { preset: Object.keys(INTERVALS).find((key) => INTERVALS[key] === cron) ?? 'custom', time: DEFAULT_TIME };
};

export const toCron = ({ preset, time }: ScheduleDraft, customCron: string): string => {
  if (!hasTime(preset)) return INTERVALS[preset] ?? customCron;
  const [hour, minute] = time.split(':').map(Number);
  return `${minute} ${hour} * * ${preset}`;
};
