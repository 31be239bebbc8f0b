import { AppError } from '@quorate/core/errors/app-error';
import { WINDOW_FLOOR, WINDOW_START } from '@quorate/core/pressure/adaptive-window';
import { describe, expect, it } from 'vitest';
import { createWriteWindow } from './write-window';

const setUp = (max = 4_000) => {
  let nowMs = 0;
  const worked: number[] = [];
  let refused = 0;
  const window = createWriteWindow(
    {
      clock: { monotonic: () => nowMs },
      random: () => 0.5,
      notes: {
        worked: (tookMs) => void worked.push(tookMs),
        refused: () => {
          refused += 1;
        },
      },
    },
    { max },
  );
  return {
    window,
    worked,
    refused: () => refused,
    pass: (ms: number) => {
      nowMs += ms;
    },
  };
};
const noQuorum = new AppError('NO_QUORUM', { message: 'too few voters' });

describe('the window of writes', () => {
  it('lets in as many as it is wide, and refuses the next at once, with a time to come back', () => {
    const { window, refused } = setUp();
    for (let at = 0; at < WINDOW_START; at += 1) window.enter(1);
    expect(() => window.enter(1)).toThrow(
      expect.objectContaining({ code: 'TOO_MANY_UPDATES', data: { retryAfterSeconds: 1, waiting: 250, window: 250 } }),
    );
    expect([window.waiting(), refused()]).toEqual([WINDOW_START, 1]);
  });

  it('has a place again when work leaves, however it ended and however often it says so', () => {
    const { window, worked, pass } = setUp(WINDOW_FLOOR);
    const [first] = Array.from({ length: WINDOW_FLOOR }, () => window.enter(1));
    pass(7);
    first?.leave(new AppError('CONFLICT', { message: 'changed' }));
    first?.leave(null);
    expect(worked).toEqual([7]);
    expect(window.waiting()).toBe(WINDOW_FLOOR - 1);
    window.enter(1);
    expect(() => window.enter(1)).toThrow();
  });

  it('counts a caller by its writes: a large one enters while there is a place, and the others wait for it', () => {
    const { window } = setUp();
    const bulk = window.enter(1_000);
    expect(() => window.enter(1)).toThrow();
    bulk.leave(null);
    expect(window.waiting()).toBe(0);
    expect(window.size()).toBeGreaterThan(1_000);
  });

  it('narrows when the cluster does not answer, and learns nothing from a request that was wrong', () => {
    const { window } = setUp();
    for (let at = 0; at < 40; at += 1) window.enter(1).leave(new AppError('INVALID_INPUT', { message: 'no' }));
    expect(window.size()).toBe(WINDOW_START);
    for (let at = 0; at < 40; at += 1) window.enter(1).leave(noQuorum);
    expect(window.size()).toBeLessThan(WINDOW_START * 0.7);
  });

  it('takes what waits for more than half a minute as backoff, once, while it still waits', () => {
    const { window, pass } = setUp();
    const slow = Array.from({ length: 20 }, () => window.enter(1));
    pass(30_001);
    window.enter(1);
    const narrowed = window.size();
    expect(narrowed).toBeLessThan(WINDOW_START);
    for (const one of slow) one.leave(null);
    expect(window.size()).toBe(narrowed);
  });
});
