import { expect, it } from 'vitest';
import { coalesce } from './coalesce';

/** Hands that the test turns. */
const createHands = () => {
  let at = 1_000;
  let waiting: { until: number; wake: () => void; reject: (reason: unknown) => void }[] = [];
  return {
    monotonic: () => at,
    sleep: (ms: number, signal: AbortSignal) =>
      new Promise<void>((resolve, reject) => {
        waiting.push({ until: at + ms, wake: resolve, reject });
        signal.addEventListener('abort', () => reject(signal.reason), { once: true });
      }),
    turn: async (ms: number): Promise<void> => {
      at += ms;
      const due = waiting.filter(({ until }) => until <= at);
      waiting = waiting.filter(({ until }) => until > at);
      for (const { wake } of due) wake();
      await Promise.resolve();
      await Promise.resolve();
    },
  };
};

const setUp = () => {
  const clock = createHands();
  const stop = new AbortController();
  const doneAt: number[] = [];
  const call = coalesce(() => void doneAt.push(clock.monotonic()), { everyMs: 100, signal: stop.signal, clock });
  return { clock, stop, doneAt, call };
};

it('acts at once after a quiet time, and then once for all calls of the time that follows', async () => {
  const { clock, doneAt, call } = setUp();
  call();
  expect(doneAt).toEqual([1_000]);
  await clock.turn(30);
  call();
  call();
  expect(doneAt).toEqual([1_000]);
  await clock.turn(69);
  expect(doneAt).toEqual([1_000]);
  await clock.turn(1);
  expect(doneAt).toEqual([1_000, 1_100]);
});

it('never loses the last call, and is quick again after a quiet time', async () => {
  const { clock, doneAt, call } = setUp();
  call();
  await clock.turn(99);
  call();
  await clock.turn(1);
  call();
  await clock.turn(100);
  expect(doneAt).toEqual([1_000, 1_100, 1_200]);
  await clock.turn(500);
  call();
  expect(doneAt.at(-1)).toBe(1_700);
});

it('does nothing once its signal has aborted', async () => {
  const { clock, stop, doneAt, call } = setUp();
  call();
  call();
  stop.abort(new Error('over'));
  await clock.turn(100);
  call();
  expect(doneAt).toEqual([1_000]);
});

it('has also the first call wait for others when it is lazy', async () => {
  const clock = createHands();
  const doneAt: number[] = [];
  const call = coalesce(() => void doneAt.push(clock.monotonic()), {
    everyMs: 100,
    signal: new AbortController().signal,
    isLazy: true,
    clock,
  });
  call();
  await clock.turn(60);
  call();
  await clock.turn(40);
  await clock.turn(500);
  expect(doneAt).toEqual([1_100]);
});
