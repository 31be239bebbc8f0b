import { z } from 'zod';
import { DurationSchema } from '../config/duration';

/** 1 s, 2 s, 4 s … 5 min; 25 attempts. */
export const RETRY_DEFAULTS = { attempts: 25, firstMs: 1_000, factor: 2, capMs: 300_000, jitter: 0.2 } as const;

export const RetryPolicySchema = z.object({
  attempts: z
    .number()
    .int()
    .min(1)
    .max(1_000)
    .default(RETRY_DEFAULTS.attempts)
    .describe('Maximum number of attempts, including the first.'),
  first: DurationSchema.prefault('1s').describe('Delay before the first retry.'),
  factor: z
    .number()
    .min(1)
    .max(10)
    .default(RETRY_DEFAULTS.factor)
    .describe('Factor by which the delay grows after each retry (exponential backoff).'),
  cap: DurationSchema.prefault('5m').describe('Maximum delay between attempts.'),
});
export type RetryPolicy = z.output<typeof RetryPolicySchema>;

/**
 * Milliseconds to wait after the attempt with this number (1 is the first) failed; null: it was the last. `random` in [0, 1) spreads
 * jobs that failed together over ±20 % of the pause.
 */
export const retryDelayMs = (policy: RetryPolicy, attempt: number, random: number): number | null => {
  if (attempt >= policy.attempts) return null;
  const pause = Math.min(policy.cap, policy.first * policy.factor ** (attempt - 1));
  return Math.round(pause * (1 - RETRY_DEFAULTS.jitter + 2 * RETRY_DEFAULTS.jitter * random));
};
