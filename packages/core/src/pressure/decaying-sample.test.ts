import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createDecayingSample } from './decaying-sample';

/** A stream of numbers that is the same each time. */
const seeded = (seed: number) => {
  let state = seed;
  return (): number => {
    state = (state * 1_103_515_245 + 12_345) % 2_147_483_648;
    return state / 2_147_483_648;
  };
};
const sampleOf = (capacity = 128) => createDecayingSample({ capacity, alpha: 0.5, random: seeded(7) });

describe('a decaying sample', () => {
  it('has no mean before anything happened', () => {
    expect(sampleOf().mean()).toBeNull();
  });

  it('never keeps more than it may, and its mean lies within what it was given', () => {
    fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.double({ min: 0, max: 1, noNaN: true }), fc.integer({ min: 0, max: 5_000 })), {
          minLength: 1,
          maxLength: 300,
        }),
        (steps) => {
          const sample = sampleOf(16);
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

  it('forgets in seconds what was long true', () => {
    const sample = sampleOf();
    for (let at = 0; at < 1_000; at += 1) sample.add(1, at * 10);
    for (let at = 0; at < 50; at += 1) sample.add(0, 30_000 + at);
    expect(sample.mean()).toBeLessThan(0.01);
  });

  it('weighs all of one moment alike', () => {
    const sample = sampleOf();
    for (let at = 0; at < 100; at += 1) sample.add(at % 2, 5);
    expect(sample.mean()).toBeCloseTo(0.5);
  });

  it('still weighs after years, and after a clock that stepped back', () => {
    const sample = sampleOf();
    const years = 50 * 365 * 86_400_000;
    for (let at = 0; at < 200; at += 1) sample.add(1, years + at);
    sample.add(0, 0);
    expect(sample.mean()).toBeGreaterThan(0.9);
    expect(sample.mean()).toBeLessThanOrEqual(1);
  });
});
