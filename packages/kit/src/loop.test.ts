import { AppError } from '@quorate/core/errors/app-error';
import { describe, expect, it, vi } from 'vitest';
import { createFeed } from './feed';
import { type LoopOptions, runLoop } from './loop';
import { createFakeClock } from './testing/fake-clock';

const start = (options: Partial<LoopOptions> & Pick<LoopOptions, 'run'>) => {
  const clock = createFakeClock();
  const stop = new AbortController();
  const lines: { level: string; fields: Record<string, unknown>; message: string }[] = [];
  const createLogMethod = (level: string) => (first: unknown, message?: string) => {
    lines.push({ level, fields: typeof first === 'object' ? { ...first } : {}, message: message ?? String(first) });
  };
  const run = vi.fn(options.run);
  const loop = runLoop({
    name: 'test',
    everyMs: 10_000,
    jitter: 0,
    random: () => 0.5,
    signal: stop.signal,
    clock,
    logger: { warn: createLogMethod('warn'), info: createLogMethod('info') },
    ...options,
    run,
  });
  return { clock, stop, lines, loop, countIterations: () => run.mock.calls.length };
};

describe('runLoop', () => {
  it('waits for the Retry-After delay, even if it is woken', async () => {
    const run = () => Promise.reject(new AppError('HOST_REFUSED', { message: 'busy', data: { retryAfterMs: 90_000 } }));
    const { clock, loop, stop, countIterations } = start({ run });
    await clock.settle();
    loop.wake();
    await clock.advance(89_999);
    expect(countIterations()).toBe(1);
    await clock.advance(1);
    expect(countIterations()).toBe(2);
    stop.abort();
    await loop.done;
  });

  it('runs immediately and then on each tick', async () => {
    let iterations = 0;
    const { clock, loop, stop } = start({ run: () => (iterations += 1) });
    await clock.settle();
    expect(iterations).toBe(1);
    await clock.advance(9_999);
    expect(iterations).toBe(1);
    await clock.advance(1);
    expect(iterations).toBe(2);
    await clock.advance(30_000);
    expect(iterations).toBe(5);
    stop.abort();
    await loop.done;
  });

  it('aligns whole-second ticks across loops, regardless of start time and iteration duration', async () => {
    const clock = createFakeClock();
    const stop = new AbortController();
    const runTimes: number[] = [];
    const run = (signal: AbortSignal) => {
      runTimes.push(clock.monotonic());
      return clock.sleep(130, signal);
    };
    for (const everyMs of [1_000, 2_000, 5_000, 10_000]) {
      runLoop({
        name: 'test',
        everyMs,
        signal: stop.signal,
        clock,
        logger: { warn: () => undefined, info: () => undefined },
        run,
      });
      await clock.advance(170);
    }
    runTimes.length = 0;
    await clock.advance(20_000);
    stop.abort();
    expect(runTimes).toHaveLength(20 + 10 + 4 + 2);
    expect(runTimes.filter((ms) => ms % 1_000 !== 0)).toEqual([]);
  });

  it('pauses until a change, a wake-up or the longest pause, and never runs faster than its ticks', async () => {
    const changes = createFeed(0);
    const pause = { until: changes, maxMs: 60_000 };
    const { clock, loop, stop, countIterations } = start({ everyMs: 5_000, pause, run: () => undefined });
    const iterationsAfter = (ms: number) => clock.advance(ms).then(() => countIterations());
    expect(await iterationsAfter(59_999)).toBe(1);
    expect(await iterationsAfter(1)).toBe(2);
    await clock.advance(10_000);
    loop.wake();
    expect(await iterationsAfter(0)).toBe(3);
    await clock.advance(10_000);
    changes.set(1);
    expect(await iterationsAfter(0)).toBe(4);
    changes.set(2);
    expect(await iterationsAfter(4_999)).toBe(4);
    expect(await iterationsAfter(1)).toBe(5);
    expect(await iterationsAfter(30_000)).toBe(5);
    stop.abort();
  });

  it('does not pause after an iteration during which its input changed', async () => {
    const changes = createFeed(0);
    const { clock, stop, countIterations } = start({
      everyMs: 5_000,
      pause: { until: changes },
      run: () => changes.set(1),
    });
    await clock.advance(20_000);
    expect(countIterations()).toBe(2);
    stop.abort();
  });

  it('keeps ticking while work is in progress, and once more afterwards', async () => {
    let isBusy = true;
    const pause = { until: createFeed(0), unless: () => isBusy };
    const { clock, stop, countIterations } = start({ everyMs: 5_000, pause, run: () => undefined });
    await clock.advance(12_000);
    expect(countIterations()).toBe(3);
    isBusy = false;
    await clock.advance(60_000);
    expect(countIterations()).toBe(4);
    stop.abort();
  });

  it('runs immediately when woken', async () => {
    let iterations = 0;
    const { clock, loop, stop } = start({ run: () => (iterations += 1) });
    await clock.settle();
    loop.wake();
    await clock.settle();
    expect(iterations).toBe(2);
    stop.abort();
    await loop.done;
  });

  it('never overlaps iterations, and combines all wake-ups during an iteration into one more iteration', async () => {
    let running = 0;
    let maxRunning = 0;
    let iterations = 0;
    const { clock, loop, stop } = start({
      run: async (signal) => {
        iterations += 1;
        running += 1;
        maxRunning = Math.max(maxRunning, running);
        await clock.sleep(1_000, signal);
        running -= 1;
      },
    });
    await clock.advance(500);
    for (let i = 0; i < 5; i += 1) loop.wake();
    await clock.advance(5_000);
    expect([iterations, maxRunning]).toEqual([2, 1]);
    stop.abort();
    await loop.done;
  });

  it('does not log failures that occur only because this replica is a learner, but logs other failures', async () => {
    let error: Error = new Error('wrapped', {
      cause: new AppError('LEARNER_READ_ONLY', { message: 'this member is a learner and cannot serve the request' }),
    });
    const { clock, loop, lines, stop } = start({ run: () => Promise.reject(error) });
    await clock.settle();
    await clock.advance(1_000);
    expect(lines).toEqual([]);
    error = new Error('disk is gone');
    await clock.advance(2_000);
    expect(lines).toMatchObject([{ message: 'background task failed; retrying' }]);
    stop.abort();
    await loop.done;
  });

  it('backs off while it fails, logs the first failure and one a minute, and logs the recovery', async () => {
    let iterations = 0;
    let isFailing = true;
    const { clock, loop, lines, stop } = start({
      run: () => {
        iterations += 1;
        if (isFailing) throw new Error('disk is gone');
      },
    });
    await clock.settle();
    await clock.advance(1_000);
    expect(iterations).toBe(2);
    await clock.advance(2_000);
    expect(iterations).toBe(3);
    expect(lines.map((line) => line.fields.consecutive)).toEqual([1]);
    await clock.advance(120_000);
    expect(lines.map((line) => line.level)).toEqual(['warn', 'warn', 'warn']);
    isFailing = false;
    await clock.advance(30_000);
    expect(lines.at(-1)).toMatchObject({ level: 'info', message: 'background task recovered' });
    stop.abort();
    await loop.done;
  });

  it('does not spin if it is woken continuously while it fails', async () => {
    let iterations = 0;
    const { clock, loop, stop } = start({
      run: () => {
        iterations += 1;
        loopWake();
        throw new Error('no');
      },
    });
    const loopWake = () => queueMicrotask(() => loop.wake());
    await clock.advance(10_000);
    expect(iterations).toBeGreaterThan(5);
    expect(iterations).toBeLessThan(12);
    stop.abort();
    await loop.done;
  });

  it('is woken by the items of an iterable', async () => {
    let iterations = 0;
    const feed = createFeed(0);
    const watchController = new AbortController();
    const { clock, loop, stop } = start({ run: () => (iterations += 1), wake: feed.watch(watchController.signal) });
    await clock.settle();
    const before = iterations;
    feed.set(1);
    await clock.settle();
    expect(iterations).toBe(before + 1);
    watchController.abort();
    stop.abort();
    await loop.done;
  });

  it('stops without logging if its signal aborts during an iteration', async () => {
    const { clock, loop, lines, stop } = start({ run: (signal) => clock.sleep(1_000, signal) });
    await clock.settle();
    stop.abort(new Error('stopping'));
    await loop.done;
    expect(lines).toEqual([]);
  });
});
