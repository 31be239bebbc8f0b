import { expect, it } from 'vitest';
import { type DiskWait, getPollDelayMs, trackDiskWait } from './disk-waits';

type Request = { readonly from: number; readonly to: number; readonly bytes?: number };

/** Returns `count` requests that each take `duration` seconds, and start `every` seconds. */
const repeat = (count: number, every: number, duration: number): Request[] =>
  Array.from({ length: count }, (_, index) => ({ from: index * every, to: index * every + duration }));

/** Returns ten short requests a second for each writer, which wait `down` seconds in `every` from 10 s to 60 s. */
const flap = (down: number, every: number, writers = 1): Request[] => {
  const requests: Request[] = [];
  for (let from = 0.05; from < 90; from = (requests.at(-1)?.to ?? 0) + 0.1) {
    const waited = from >= 10 && from < 60 ? Math.max(0, down - ((from - 10) % every)) : 0;
    requests.push(...Array.from({ length: writers }, () => ({ from, to: from + waited + 0.002 })));
  }
  return requests;
};

/** Observes the requests as the agent does, and returns the seconds in which each stall begins and ends. */
const findStall = (requests: readonly Request[], limits = {}): number[] => {
  let wait: DiskWait | undefined;
  const changes: number[] = [];
  for (let second = 0; second < 90; second += ((wait && getPollDelayMs(wait)) ?? 5_000) / 1_000) {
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
    if ((wait.stalledSinceMs !== null) !== (changes.length % 2 === 1)) changes.push(Math.floor(second));
  }
  return changes;
};

it.each([
  ['an idle disk', [], []],
  ['a busy disk', repeat(6_000, 0.01, 0.05), []],
  ['a long queue of a healthy disk', repeat(9_000, 0.01, 4), []],
  ['requests of 700 ms each', repeat(128, 0.7, 0.7), []],
  ['one wait of eight seconds', [{ from: 4, to: 12 }], []],
  ['waits of 2 s in 20', flap(2, 20), []],
  ['a request that hangs', [{ from: 5, to: 40 }], [15, 40]],
  [
    'a request that hangs while others complete',
    [{ from: 5, to: 40 }, ...repeat(600, 0.1003, 0.002).slice(1)],
    [15, 40],
  ],
  ['requests of nine seconds each', repeat(7, 9, 9), [10, 63]],
  ['overlapping requests of twelve seconds each', repeat(120, 0.5, 12), [10, 71]],
  ['waits of 5 s in 15', flap(5, 15), [26, 81]],
  ['waits of 2 s in 6', flap(2, 6), [29, 68]],
  ['waits of 3 s in 12', flap(3, 12), [25, 80]],
  ['waits of 5 s in 15 by many writers', flap(5, 15, 32), [28, 81]],
])('evaluates %s', (_, requests, expected) => {
  expect(findStall(requests)).toEqual(expected);
});

it('excuses the waits that a limit causes, but not a hang of a limited disk', () => {
  const queue = Array.from({ length: 600 }, (_, index) => ({ from: Math.max(0, index / 10 - 20), to: index / 10 }));
  expect(findStall(queue, { iops: 10 })).toEqual([]);
  const large = { from: 0.5, to: 0.55, bytes: 30 * 2 ** 20 };
  const limits = { bytesPerSecond: 2 ** 20 };
  expect(findStall([large, { from: 0.6, to: 30.6 }], limits)).toEqual([]);
  expect(findStall([large, { from: 0.6, to: 50 }], limits)).toEqual([45, 50]);
  expect(findStall(repeat(90, 1, 1), { iops: 1 })).toEqual([]);
});
