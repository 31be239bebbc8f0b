import * as z from 'zod';

const isTimeZone = (timeZone: string): boolean => {
  try {
    return timeZone === 'UTC' || new Intl.DateTimeFormat('en', { timeZone }) !== null;
  } catch {
    return false;
  }
};

/** The IANA name of a time zone that this runtime knows. */
export const TimeZoneSchema = z
  .string()
  .max(64)
  .refine(isTimeZone, 'unknown time zone; use a name such as Europe/Berlin');

/** Returns a function that returns by how many milliseconds an IANA time zone is ahead of UTC at a Unix time. */
export const createOffsetReader = (zone: string): ((ms: number) => number) => {
  if (zone === 'UTC') return () => 0;
  const format = new Intl.DateTimeFormat('en-US', { timeZone: zone, timeZoneName: 'longOffset' });
  return (ms) => {
    const [, sign, hours = 0, minutes = 0] = /GMT([+-])(\d\d):(\d\d)/.exec(format.format(ms)) ?? [];
    return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000;
  };
};
