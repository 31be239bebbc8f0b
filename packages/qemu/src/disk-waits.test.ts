import { expect, it } from 'vitest';
import { type DiskWait, isStalled, trackDiskWait } from './disk-waits';

type Request = { readonly from: number; readonly to: number; readonly bytes?: number };

/** Returns `count` requests that each take `duration` seconds, and start `every` seconds. */
const repeat = (count: number, every: number, duration: number): Request[] =>
  Array.from({ length: count }, (_, index) => ({ from: index * every, to: index * every + duration }));

/** Observes the requests once a second for a minute, and returns the first and the last second of the stall. */
const findStall = (requests: readonly Request[], limits = {}): number[] => {
  let wait: DiskWait | undefined;
  const seconds = Array.from({ length: 60 }, (_, second) => second).filter((second) => {
    const done = requests.filter(({ to }) => to <= second);
    const activity = {
      slot: 0,
      atMs: second * 1_000,
      hasOpenRequests: requests.some(({ from, to }) => from <= second && second < to),
      requests: done.length,
      bytes: done.reduce((sum, { bytes = 0 }) => sum + bytes, 0),
      totalMs: done.reduce((sum, { from, to }) => sum + (to - from) * 1_000, 0),
    };
    wait = trackDiskWait(wait, activity, limits);
    return isStalled(wait);
  });
  return seconds.filter((second) => !seconds.includes(second - 1) || !seconds.includes(second + 1));
};

it.each([
  ['an idle disk', [], []],
  ['a busy disk', repeat(6_000, 0.01, 0.05), []],
  ['requests of nine seconds each', repeat(7, 9, 9), []],
  ['a request that hangs', [{ from: 5, to: 40 }], [15, 39]],
  [
    'a request that hangs while others complete',
    [{ from: 5, to: 40 }, ...repeat(600, 0.1003, 0.002).slice(1)],
    [15, 39],
  ],
  ['requests of twelve seconds each', repeat(5, 12, 12), [10, 59]],
  ['overlapping requests of twelve seconds each', repeat(120, 0.5, 12), [10, 59]],
])('evaluates %s', (_, requests, expected) => {
  expect(findStall(requests)).toEqual(expected);
});

it('excuses the waits that a limit causes, but not a hang of a limited disk', () => {
  const queue = Array.from({ length: 600 }, (_, index) => ({ from: Math.max(0, index / 10 - 20), to: index / 10 }));
  expect(findStall(queue, { iops: 10 })).toEqual([]);
  const large = { from: 0.5, to: 0.55, bytes: 30 * 2 ** 20 };
  const limits = { bytesPerSecond: 2 ** 20 };
  expect(findStall([large, { from: 0.6, to: 30.6 }], limits)).toEqual([]);
  expect(findStall([large, { from: 0.6, to: 50 }], limits)).toEqual([40, 49]);
});
