import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { classifyOutcome, createAdaptiveWindow, type Outcome, WINDOW_FLOOR, WINDOW_START } from './adaptive-window';

const createWindow = (max = 4_000) => createAdaptiveWindow({ max, random: () => 0.5 });
const feed = (window: ReturnType<typeof createWindow>, outcome: Outcome, count: number, fromMs = 0) => {
  for (let index = 0; index < count; index += 1) window.record(outcome, fromMs + index);
};
const outcomes = fc.array(
  fc.record({ outcome: fc.constantFrom<Outcome>('success', 'backoff'), pauseMs: fc.integer({ min: 0, max: 2_000 }) }),
  {
    maxLength: 2_000,
  },
);

describe('createAdaptiveWindow', () => {
  it('starts at 250, or at its maximum if that is lower', () => {
    expect(createWindow().size()).toBe(WINDOW_START);
    expect(createWindow(40).size()).toBe(40);
    expect(createWindow(1).size()).toBe(WINDOW_FLOOR);
  });

  it('grows by 2%, and by at least one, after every ten successes', () => {
    const wide = createWindow();
    feed(wide, 'success', 9);
    expect(wide.size()).toBe(250);
    feed(wide, 'success', 1);
    expect(wide.size()).toBe(255);
    const narrow = createWindow(30);
    feed(narrow, 'backoff', 200);
    expect(narrow.size()).toBe(WINDOW_FLOOR);
    feed(narrow, 'success', 500, 60_000);
    expect(narrow.size()).toBe(30);
  });

  it('shrinks by 10% after every ten backoffs', () => {
    const window = createWindow();
    feed(window, 'backoff', 10);
    expect(window.size()).toBe(225);
    feed(window, 'backoff', 10);
    expect(window.size()).toBe(202);
  });

  it('shrinks while many writes fail, but not while more than 90% succeed', () => {
    const failing = createWindow();
    for (let index = 0; index < 400; index += 1) failing.record(index % 4 === 0 ? 'backoff' : 'success', 0);
    expect(failing.size()).toBeLessThan(250);
    const healthy = createWindow();
    for (let index = 0; index < 128; index += 1) healthy.record('success', 0);
    const before = healthy.size();
    for (let index = 0; index < 9; index += 1) healthy.record('backoff', 0);
    expect(healthy.size()).toBe(before);
  });

  it('stays between the floor and the maximum, and changes by at most one step per outcome', async () => {
    await fc.assert(
      fc.property(outcomes, fc.integer({ min: 1, max: 1_000 }), (steps, max) => {
        const window = createWindow(max);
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

  it('grows from the floor once writes succeed again', () => {
    const window = createWindow();
    feed(window, 'backoff', 1_000);
    expect(window.size()).toBe(WINDOW_FLOOR);
    feed(window, 'success', 1_000, 60_000);
    expect(window.size()).toBeGreaterThan(50);
  });
});

describe('classifyOutcome', () => {
  it('counts a write as a backoff if it failed or took longer than 30 seconds', () => {
    expect(classifyOutcome({ isDone: true, tookMs: 30_000 })).toBe('success');
    expect(classifyOutcome({ isDone: true, tookMs: 30_001 })).toBe('backoff');
    expect(classifyOutcome({ isDone: false, tookMs: 1 })).toBe('backoff');
  });
});
