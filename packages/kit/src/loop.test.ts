import { AppError } from '@quorate/core/errors/app-error';
import { describe, expect, it } from 'vitest';
import { createFeed } from './feed';
import { type LoopOptions, runLoop } from './loop';
import { createFakeClock } from './testing/fake-clock';

const start = (options: Partial<LoopOptions> & Pick<LoopOptions, 'run'>) => {
  const clock = createFakeClock();
  const stop = new AbortController();
  const lines: { level: string; fields: Record<string, unknown>; message: string }[] = [];
  const note = (level: string) => (first: unknown, message?: string) => {
    lines.push({ level, fields: typeof first === 'object' ? { ...first } : {}, message: message ?? String(first) });
  };
  const loop = runLoop({
    name: 'test',
    everyMs: 10_000,
    jitter: 0,
    random: () => 0.5,
    signal: stop.signal,
    clock,
    logger: { warn: note('warn'), info: note('info') },
    ...options,
  });
  return { clock, stop, lines, loop };
};

describe('runLoop', () => {
  it('waits as long as Retry-After asks, even if it is woken', async () => {
    const run = () => Promise.reject(new AppError('HOST_REFUSED', { message: 'busy', data: { retryAfterMs: 90_000 } }));
    const { clock, loop, stop } = start({ run });
    await clock.settle();
    loop.wake();
    await clock.advance(89_999);
    expect(loop.status().iteration).toBe(1);
    await clock.advance(1);
    expect(loop.status().iteration).toBe(2);
    stop.abort();
    await loop.done;
  });

  it('runs at once and then on each tick', async () => {
    let turns = 0;
    const { clock, loop, stop } = start({ run: () => (turns += 1) });
    await clock.settle();
    expect(turns).toBe(1);
    await clock.advance(9_999);
    expect(turns).toBe(1);
    await clock.advance(1);
    expect(turns).toBe(2);
    await clock.advance(30_000);
    expect(turns).toBe(5);
    expect(loop.status()).toMatchObject({ state: 'waiting', reason: 'tick', iteration: 5, lastResult: 'ok' });
    stop.abort();
    await loop.done;
    expect(loop.status().state).toBe('stopped');
  });

  it('lets the ticks of whole seconds fall together, whenever each loop began and however long its turns take', async () => {
    const clock = createFakeClock();
    const stop = new AbortController();
    const at: number[] = [];
    const run = (signal: AbortSignal) => {
      at.push(clock.monotonic());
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
    at.length = 0;
    await clock.advance(20_000);
    stop.abort();
    expect(at).toHaveLength(20 + 10 + 4 + 2);
    expect(at.filter((ms) => ms % 1_000 !== 0)).toEqual([]);
  });

  it('leaves ticks out while it is calm, for half a minute at most, and never a wake', async () => {
    let mark: bigint | null = 7n;
    const { clock, loop, stop } = start({ everyMs: 5_000, calm: () => mark, run: () => undefined });
    const turnsAfter = (ms: number) => clock.advance(ms).then(() => loop.status().iteration);
    expect(await turnsAfter(29_999)).toBe(1);
    expect(await turnsAfter(1)).toBe(2);
    loop.wake();
    expect(await turnsAfter(0)).toBe(3);
    mark = 8n;
    expect(await turnsAfter(15_000)).toBe(4);
    mark = null;
    expect(await turnsAfter(15_000)).toBe(7);
    stop.abort();
  });

  it('does not take for calm what changed during a turn', async () => {
    let mark = 1n;
    const { clock, loop, stop } = start({ everyMs: 5_000, calm: () => mark, run: () => (mark = 2n) });
    await clock.advance(20_000);
    expect(loop.status().iteration).toBe(2);
    stop.abort();
  });

  it('runs at once when woken', async () => {
    let turns = 0;
    const { clock, loop, stop } = start({ run: () => (turns += 1) });
    await clock.settle();
    loop.wake();
    await clock.settle();
    expect(turns).toBe(2);
    expect(loop.status().reason).toBe('wake');
    stop.abort();
    await loop.done;
  });

  it('never overlaps, and turns any number of wakes during a turn into one more turn', async () => {
    let running = 0;
    let most = 0;
    let turns = 0;
    const { clock, loop, stop } = start({
      run: async (signal) => {
        turns += 1;
        running += 1;
        most = Math.max(most, running);
        await clock.sleep(1_000, signal);
        running -= 1;
      },
    });
    await clock.advance(500);
    for (let i = 0; i < 5; i += 1) loop.wake();
    await clock.advance(5_000);
    expect({ turns, most }).toEqual({ turns: 2, most: 1 });
    stop.abort();
    await loop.done;
  });

  it('logs nothing while it fails only because this replica is a learner, and logs the first other failure at once', async () => {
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
    let turns = 0;
    let broken = true;
    const { clock, loop, lines, stop } = start({
      run: () => {
        turns += 1;
        if (broken) throw new Error('disk is gone');
      },
    });
    await clock.settle();
    expect(loop.status()).toMatchObject({
      state: 'backing-off',
      lastResult: 'failed',
      lastError: 'disk is gone',
      consecutive: 1,
    });
    await clock.advance(1_000);
    expect(turns).toBe(2);
    await clock.advance(2_000);
    expect(turns).toBe(3);
    expect(lines.map((line) => line.fields.consecutive)).toEqual([1]);
    await clock.advance(120_000);
    expect(lines.map((line) => line.level)).toEqual(['warn', 'warn', 'warn']);
    broken = false;
    await clock.advance(30_000);
    expect(lines.at(-1)).toMatchObject({ level: 'info', message: 'background task recovered' });
    expect(loop.status()).toMatchObject({ lastResult: 'ok', consecutive: 0, lastError: null });
    stop.abort();
    await loop.done;
  });

  it('does not spin when it is woken all the time while it fails', async () => {
    let turns = 0;
    const { clock, loop, stop } = start({
      run: () => {
        turns += 1;
        loopWake();
        throw new Error('no');
      },
    });
    const loopWake = () => queueMicrotask(() => loop.wake());
    await clock.advance(10_000);
    expect(turns).toBeGreaterThan(5);
    expect(turns).toBeLessThan(12);
    stop.abort();
    await loop.done;
  });

  it('is woken by the items of an iterable', async () => {
    let turns = 0;
    const feed = createFeed(0);
    const following = new AbortController();
    const { clock, loop, stop } = start({ run: () => (turns += 1), wake: feed.watch(following.signal) });
    await clock.settle();
    const before = turns;
    feed.set(1);
    await clock.settle();
    expect(turns).toBe(before + 1);
    following.abort();
    stop.abort();
    await loop.done;
  });

  it('ends without a log line when its signal aborts in the middle of a turn', async () => {
    const { clock, loop, lines, stop } = start({ run: (signal) => clock.sleep(1_000, signal) });
    await clock.settle();
    stop.abort(new Error('stopping'));
    await loop.done;
    expect(lines).toEqual([]);
    expect(loop.status().state).toBe('stopped');
  });
});
