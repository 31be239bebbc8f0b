import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { RetryPolicySchema, retryDelayMs } from './retry';

const policy = RetryPolicySchema.parse({});

describe('retryDelayMs', () => {
  it('doubles from one second up to five minutes', () => {
    expect([1, 2, 3, 8, 9, 10, 24].map((attempt) => retryDelayMs(policy, attempt, 0.5))).toEqual([
      1_000, 2_000, 4_000, 128_000, 256_000, 300_000, 300_000,
    ]);
  });

  it('returns null after the last attempt', () => {
    expect(retryDelayMs(policy, 25, 0.5)).toBeNull();
    expect(retryDelayMs({ ...policy, attempts: 1 }, 1, 0.5)).toBeNull();
  });

  it('keeps the jitter within 20% of the base delay', async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 24 }),
        fc.double({ min: 0, max: 0.999, noNaN: true }),
        (attempt, random) => {
          const baseDelay = retryDelayMs(policy, attempt, 0.5) ?? 0;
          const delay = retryDelayMs(policy, attempt, random) ?? 0;
          expect(delay).toBeGreaterThanOrEqual(Math.floor(baseDelay * 0.8));
          expect(delay).toBeLessThanOrEqual(Math.ceil(baseDelay * 1.2));
        },
      ),
    );
  });
});
