import { WINDOW_FLOOR, WINDOW_START } from '@quorate/core/backpressure/adaptive-window';
import { AppError } from '@quorate/core/errors/app-error';
import { describe, expect, it } from 'vitest';
import { createWriteWindow } from './write-window';

const setUp = (max = 4_000) => {
  let nowMs = 0;
  const durations: number[] = [];
  let rejectedCount = 0;
  const window = createWriteWindow(
    {
      clock: { monotonic: () => nowMs },
      random: () => 0.5,
      notes: {
        onFinished: (tookMs) => void durations.push(tookMs),
        onRejected: () => {
          rejectedCount += 1;
        },
      },
    },
    { max },
  );
  return {
    window,
    durations,
    rejectedCount: () => rejectedCount,
    advance: (ms: number) => {
      nowMs += ms;
    },
  };
};
const noQuorum = new AppError('NO_QUORUM', { message: 'too few voters' });

describe('createWriteWindow', () => {
  it('admits writes up to its size, and rejects the next one immediately with a retry delay', () => {
    const { window, rejectedCount } = setUp();
    for (let index = 0; index < WINDOW_START; index += 1) window.enter(1);
    expect(() => window.enter(1)).toThrow(
      expect.objectContaining({ code: 'TOO_MANY_UPDATES', data: { retryAfterSeconds: 1, waiting: 250, window: 250 } }),
    );
    expect([window.waiting(), rejectedCount()]).toEqual([WINDOW_START, 1]);
  });

  it('frees a slot on `leave`, even after an error, and ignores a second `leave`', () => {
    const { window, durations, advance } = setUp(WINDOW_FLOOR);
    const [first] = Array.from({ length: WINDOW_FLOOR }, () => window.enter(1));
    advance(7);
    first?.leave(new AppError('CONFLICT', { message: 'changed' }));
    first?.leave(null);
    expect(durations).toEqual([7]);
    expect(window.waiting()).toBe(WINDOW_FLOOR - 1);
    window.enter(1);
    expect(() => window.enter(1)).toThrow();
  });

  it('admits a bulk request while a slot is free, and rejects others until it finishes', () => {
    const { window } = setUp();
    const bulk = window.enter(1_000);
    expect(() => window.enter(1)).toThrow();
    bulk.leave(null);
    expect(window.waiting()).toBe(0);
    expect(window.size()).toBeGreaterThan(1_000);
  });

  it('shrinks on cluster errors, but not on invalid requests', () => {
    const { window } = setUp();
    for (let index = 0; index < 40; index += 1) window.enter(1).leave(new AppError('INVALID_INPUT', { message: 'no' }));
    expect(window.size()).toBe(WINDOW_START);
    for (let index = 0; index < 40; index += 1) window.enter(1).leave(noQuorum);
    expect(window.size()).toBeLessThan(WINDOW_START * 0.7);
  });

  it('backs off once for a write that has been pending for more than 30 seconds', () => {
    const { window, advance } = setUp();
    const slow = Array.from({ length: 20 }, () => window.enter(1));
    advance(30_001);
    window.enter(1);
    const reducedSize = window.size();
    expect(reducedSize).toBeLessThan(WINDOW_START);
    for (const slot of slow) slot.leave(null);
    expect(window.size()).toBe(reducedSize);
  });
});
