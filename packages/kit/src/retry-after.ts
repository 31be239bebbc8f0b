/** Parses the Retry-After header in responses from external servers (RFC 9110, 10.2.3). */
import { isAppError } from '@quorate/core/errors/app-error';

/** Longer delays are shortened to this, so that a wrong header cannot suspend deliveries or backups for days. */
const MAX_RETRY_AFTER_MS = 3_600_000;

/**
 * Reads Retry-After as a number of seconds or as an HTTP date. A date is compared with the Date header of the same
 * response if there is one, so that a clock difference between the hosts does not matter.
 *
 * @param headers - Response headers with lowercase names.
 * @returns `{ retryAfterMs }`, at most one hour, for the `data` of an AppError. Empty if the header is missing, invalid
 *   or in the past.
 */
export const parseRetryAfter = (
  headers: Readonly<Record<string, unknown>>,
  nowMs: number = Date.now(),
): { readonly retryAfterMs?: number } => {
  const value = String(headers['retry-after'] ?? '').trim();
  const sentAtMs = parseHttpDate(String(headers['date'] ?? ''));
  const delayMs = /^\d+(\.\d+)?$/.test(value)
    ? Number(value) * 1_000
    : parseHttpDate(value) - (Number.isNaN(sentAtMs) ? nowMs : sentAtMs);
  return delayMs > 0 ? { retryAfterMs: Math.min(Math.ceil(delayMs), MAX_RETRY_AFTER_MS) } : {};
};

/** Returns the retry delay that an error carries from `parseRetryAfter`, in milliseconds, or 0 if it has none. */
export const getRetryAfterMs = (error: unknown): number =>
  isAppError(error) && typeof error.data.retryAfterMs === 'number' ? error.data.retryAfterMs : 0;

/** All three formats of RFC 9110, 5.6.7, start with the day of the week and are in UTC, but asctime does not say so. */
const parseHttpDate = (text: string): number =>
  /^[A-Z][a-z]{2}/.test(text) ? Date.parse(text.endsWith('GMT') ? text : `${text} GMT`) : Number.NaN;
