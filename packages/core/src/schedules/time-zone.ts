import { z } from 'zod';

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
