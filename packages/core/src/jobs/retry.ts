// The retry policy of jobs: exponential backoff with jitter.

import * as z from 'zod';
import { JobDurationSchema } from '../text/job-duration';

/** By default, a job has 25 attempts, with delays of 1 s, 2 s, 4 s and so on, up to 5 minutes. */
export const RETRY_DEFAULTS = { attempts: 25, firstMs: 1_000, factor: 2, capMs: 300_000, jitter: 0.2 } as const;

export const RetryPolicySchema = z.object({
  attempts: z
    .number()
    .int()
    .min(1)
    .max(1_000)
    .default(RETRY_DEFAULTS.attempts)
    .describe('Maximum number of attempts, including the first.'),
  first: JobDurationSchema.prefault('1s').describe('Delay before the first retry.'),
  factor: z
    .number()
    .min(1)
    .max(10)
    .default(RETRY_DEFAULTS.factor)
    .describe('Factor by which the delay grows after each retry (exponential backoff).'),
  cap: JobDurationSchema.prefault('5m').describe('Maximum delay between attempts.'),
});
export type RetryPolicy = z.output<typeof RetryPolicySchema>;

/**
 * Returns the delay before the next attempt, or null if the failed attempt was the last.
 *
 * @param attempt - The number of the failed attempt, starting at 1.
 * @param random - A random number in [0, 1). It varies the delay by ±20%, so that jobs that failed together do not
 *   retry together.
 */
export const retryDelayMs = (policy: RetryPolicy, attempt: number, random: number): number | null => {
  if (attempt >= policy.attempts) return null;
  const baseDelayMs = Math.min(policy.cap, policy.first * policy.factor ** (attempt - 1));
  return Math.round(baseDelayMs * (1 - RETRY_DEFAULTS.jitter + 2 * RETRY_DEFAULTS.jitter * random));
};
