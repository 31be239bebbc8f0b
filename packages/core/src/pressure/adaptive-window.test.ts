import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createAdaptiveWindow, type Outcome, outcomeOf, WINDOW_FLOOR, WINDOW_START } from './adaptive-window';

const windowOf = (max = 4_000) => createAdaptiveWindow({ max, random: () => 0.5 });
const feed = (window: ReturnType<typeof windowOf>, outcome: Outcome, count: number, fromMs = 0) => {
  for (let at = 0; at < count; at += 1) window.record(outcome, fromMs + at);
};
const outcomes = fc.array(
  fc.record({ outcome: fc.constantFrom<Outcome>('success', 'backoff'), pauseMs: fc.integer({ min: 0, max: 2_000 }) }),
  {
    maxLength: 2_000,
  },
);

describe('the window', () => {
  it('starts at 250, or at its maximum when that is less', () => {
    expect(windowOf().size()).toBe(WINDOW_START);
    expect(windowOf(40).size()).toBe(40);
    expect(windowOf(1).size()).toBe(WINDOW_FLOOR);
  });

  it('widens by two hundredths with each tenth success, and by one at least', () => {
    const wide = windowOf();
    feed(wide, 'success', 9);
    expect(wide.size()).toBe(250);
    feed(wide, 'success', 1);
    expect(wide.size()).toBe(255);
    const narrow = windowOf(30);
    feed(narrow, 'backoff', 200);
    expect(narrow.size()).toBe(WINDOW_FLOOR);
    feed(narrow, 'success', 500, 60_000);
    expect(narrow.size()).toBe(30);
  });

  it('narrows by a tenth with each tenth backoff', () => {
    const window = windowOf();
    feed(window, 'backoff', 10);
    expect(window.size()).toBe(225);
    feed(window, 'backoff', 10);
    expect(window.size()).toBe(202);
  });

  it('does not widen while a tenth fails, nor narrow while more than nine tenths succeed', () => {
    const failing = windowOf();
    for (let at = 0; at < 400; at += 1) failing.record(at % 4 === 0 ? 'backoff' : 'success', 0);
    expect(failing.size()).toBeLessThan(250);
    const fine = windowOf();
    for (let at = 0; at < 128; at += 1) fine.record('success', 0);
    const before = fine.size();
    for (let at = 0; at < 9; at += 1) fine.record('backoff', 0);
    expect(fine.size()).toBe(before);
  });

  it('stays between floor and maximum, and moves one step at a time, whatever happens', () => {
    fc.assert(
      fc.property(outcomes, fc.integer({ min: 1, max: 1_000 }), (steps, max) => {
        const window = windowOf(max);
        let nowMs = 0;
        for (const { outcome, pauseMs } of steps) {
          nowMs += pauseMs;
          const before = window.size();
          window.record(outcome, nowMs);
          const size = window.size();
          expect(Number.isInteger(size)).toBe(true);
          expect(size).toBeGreaterThanOrEqual(WINDOW_FLOOR);
          expect(size).toBeLessThanOrEqual(Math.max(WINDOW_FLOOR, max));
          if (outcome === 'success') expect(size).toBeGreaterThanOrEqual(before);
          else expect(size).toBeLessThanOrEqual(before);
          expect(size).toBeLessThanOrEqual(Math.max(before + 1, Math.floor(before * 1.02)));
          expect(size).toBeGreaterThanOrEqual(Math.min(before - 1, Math.floor(before * 0.9)));
        }
      }),
    );
  });

  it('comes back from the floor once writes succeed again', () => {
    const window = windowOf();
    feed(window, 'backoff', 1_000);
    expect(window.size()).toBe(WINDOW_FLOOR);
    feed(window, 'success', 1_000, 60_000);
    expect(window.size()).toBeGreaterThan(50);
  });
});

describe('a piece of work', () => {
  it('counts as backoff when it failed, or took longer than half a minute', () => {
    expect(outcomeOf({ isDone: true, tookMs: 30_000 })).toBe('success');
    expect(outcomeOf({ isDone: true, tookMs: 30_001 })).toBe('backoff');
    expect(outcomeOf({ isDone: false, tookMs: 1 })).toBe('backoff');
  });
});
