import { expect, it } from 'vitest';
import { coalesce } from './coalesce';

/** Creates a fake clock that the test advances manually. */
const createManualClock = () => {
  let nowMs = 1_000;
  let waiting: { until: number; wake: () => void; reject: (reason: unknown) => void }[] = [];
  return {
    monotonic: () => nowMs,
    sleep: (ms: number, signal: AbortSignal) =>
      new Promise<void>((resolve, reject) => {
        waiting.push({ until: nowMs + ms, wake: resolve, reject });
        signal.addEventListener('abort', () => reject(signal.reason), { once: true });
      }),
    advance: async (ms: number): Promise<void> => {
      nowMs += ms;
      const due = waiting.filter(({ until }) => until <= nowMs);
      waiting = waiting.filter(({ until }) => until > nowMs);
      for (const { wake } of due) wake();
      await Promise.resolve();
      await Promise.resolve();
    },
  };
};

const setUp = () => {
  const clock = createManualClock();
  const stop = new AbortController();
  const runTimes: number[] = [];
  const call = coalesce(() => void runTimes.push(clock.monotonic()), { everyMs: 100, signal: stop.signal, clock });
  return { clock, stop, doneAt: runTimes, call };
};

it('runs immediately after an idle period, then once for all calls in the next interval', async () => {
  const { clock, doneAt: runTimes, call } = setUp();
  call();
  expect(runTimes).toEqual([1_000]);
  await clock.advance(30);
  call();
  call();
  expect(runTimes).toEqual([1_000]);
  await clock.advance(69);
  expect(runTimes).toEqual([1_000]);
  await clock.advance(1);
  expect(runTimes).toEqual([1_000, 1_100]);
});

it('never drops the last call, and runs immediately again after an idle period', async () => {
  const { clock, doneAt: runTimes, call } = setUp();
  call();
  await clock.advance(99);
  call();
  await clock.advance(1);
  call();
  await clock.advance(100);
  expect(runTimes).toEqual([1_000, 1_100, 1_200]);
  await clock.advance(500);
  call();
  expect(runTimes.at(-1)).toBe(1_700);
});

it('does nothing once its signal has aborted', async () => {
  const { clock, stop, doneAt: runTimes, call } = setUp();
  call();
  call();
  stop.abort(new Error('over'));
  await clock.advance(100);
  call();
  expect(runTimes).toEqual([1_000]);
});

it('also delays the first call if isLazy is set', async () => {
  const clock = createManualClock();
  const runTimes: number[] = [];
  const call = coalesce(() => void runTimes.push(clock.monotonic()), {
    everyMs: 100,
    signal: new AbortController().signal,
    isLazy: true,
    clock,
  });
  call();
  await clock.advance(60);
  call();
  await clock.advance(40);
  await clock.advance(500);
  expect(runTimes).toEqual([1_100]);
});
