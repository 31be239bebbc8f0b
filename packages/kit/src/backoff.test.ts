import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createBackoff } from './backoff';

describe('createBackoff', () => {
  it('doubles the delay up to the maximum and starts again after a reset', () => {
    const backoff = createBackoff({ baseMs: 100, maxMs: 1_000, random: () => 0.5 });
    expect(Array.from({ length: 6 }, backoff.next)).toEqual([100, 200, 400, 800, 1_000, 1_000]);
    backoff.reset();
    expect(backoff.next()).toBe(100);
  });

  it('applies jitter without exceeding the maximum', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.double({ min: 0, max: 0.999, noNaN: true }), { minLength: 1, maxLength: 60 }),
        (randoms) => {
          let index = 0;
          const backoff = createBackoff({
            baseMs: 100,
            maxMs: 5_000,
            jitter: 0.3,
            random: () => randoms[index++ % randoms.length] ?? 0,
          });
          return randoms.every(() => {
            const delay = backoff.next();
            return delay >= 70 && delay <= 5_000;
          });
        },
      ),
    );
  });

  it('stays at the maximum after thousands of failures', () => {
    const backoff = createBackoff({ baseMs: 1, maxMs: 50, random: () => 0.5 });
    for (let i = 0; i < 5_000; i += 1) backoff.next();
    expect(backoff.next()).toBe(50);
  });
});
