import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createDecayingSample } from './decaying-sample';

/** Returns a deterministic pseudorandom number generator. */
const seeded = (seed: number) => {
  let state = seed;
  return (): number => {
    state = (state * 1_103_515_245 + 12_345) % 2_147_483_648;
    return state / 2_147_483_648;
  };
};
const createSample = (capacity = 128) => createDecayingSample({ capacity, alpha: 0.5, random: seeded(7) });

describe('createDecayingSample', () => {
  it('has no mean while it is empty', () => {
    expect(createSample().mean()).toBeNull();
  });

  it('never exceeds its capacity, and keeps the mean within the range of the added values', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.double({ min: 0, max: 1, noNaN: true }), fc.integer({ min: 0, max: 5_000 })), {
          minLength: 1,
          maxLength: 300,
        }),
        (steps) => {
          const sample = createSample(16);
          let nowMs = 0;
          for (const [value, pauseMs] of steps) {
            nowMs += pauseMs;
            sample.add(value, nowMs);
          }
          const values = steps.map(([value]) => value);
          expect(sample.size()).toBe(Math.min(16, steps.length));
          expect(sample.mean()).toBeGreaterThanOrEqual(Math.min(...values) - 1e-9);
          expect(sample.mean()).toBeLessThanOrEqual(Math.max(...values) + 1e-9);
        },
      ),
    );
  });

  it('forgets a long run of old values within seconds', () => {
    const sample = createSample();
    for (let index = 0; index < 1_000; index += 1) sample.add(1, index * 10);
    for (let index = 0; index < 50; index += 1) sample.add(0, 30_000 + index);
    expect(sample.mean()).toBeLessThan(0.01);
  });

  it('gives equal weight to values added at the same time', () => {
    const sample = createSample();
    for (let index = 0; index < 100; index += 1) sample.add(index % 2, 5);
    expect(sample.mean()).toBeCloseTo(0.5);
  });

  it('handles very large timestamps and a clock that steps back', () => {
    const sample = createSample();
    const years = 50 * 365 * 86_400_000;
    for (let index = 0; index < 200; index += 1) sample.add(1, years + index);
    sample.add(0, 0);
    expect(sample.mean()).toBeGreaterThan(0.9);
    expect(sample.mean()).toBeLessThanOrEqual(1);
  });
});
