import { describe, expect, it } from 'vitest';
import { planPrune, type Retention } from './retention';
import { snapshotNameAt } from './snapshot-name';

const HOUR = 3_600_000;
const now = Date.UTC(2026, 5, 10, 12, 30);
const plain = (newest: number): Retention => ({ newest, hourly: 0, daily: 0, weekly: 0, monthly: 0 });
const every = (count: number, stepMs: number): string[] =>
  Array.from({ length: count }, (_, at) => snapshotNameAt(now - at * stepMs));

describe('the plain count', () => {
  it('keeps the newest and drops the rest, oldest first', () => {
    const names = every(5, HOUR);
    expect(planPrune(names.toReversed(), plain(2), { nowMs: now })).toEqual([names[4], names[3], names[2]]);
  });

  it('never empties the directory, and never names what is not ours or is held', () => {
    const names = every(3, HOUR);
    expect(
      planPrune([...names, 'keep.me', 'quorate-x.db'], plain(0), { nowMs: now, held: new Set([names[2] ?? '']) }),
    ).toEqual([names[1]]);
    expect(planPrune(['keep.me'], plain(1), { nowMs: now })).toEqual([]);
  });
});

describe('what is from the future', () => {
  it('takes no place among the newest, and stays: who knows which clock was wrong', () => {
    const real = every(4, HOUR);
    const ahead = every(3, HOUR).map((_, at) => snapshotNameAt(now + (at + 1) * 24 * HOUR));
    expect(planPrune([...real, ...ahead], { ...plain(2), daily: 1 }, { nowMs: now })).toEqual([real[3], real[2]]);
    // A clock that is a month behind sees nothing but the future.
    expect(planPrune(real, plain(1), { nowMs: now - 30 * 24 * HOUR })).toEqual([]);
  });
});

describe('tiers', () => {
  it('keep the newest of each period that has one, and share their snapshots', () => {
    // Every half hour for three days.
    const names = every(144, HOUR / 2);
    const dropped = new Set(planPrune(names, { ...plain(1), hourly: 3, daily: 3 }, { nowMs: now }));
    const kept = names.filter((name) => !dropped.has(name));
    expect(kept).toEqual([
      snapshotNameAt(now),
      snapshotNameAt(now - HOUR),
      snapshotNameAt(now - 2 * HOUR),
      snapshotNameAt(Date.UTC(2026, 5, 9, 23, 30)),
      snapshotNameAt(Date.UTC(2026, 5, 8, 23, 30)),
    ]);
  });

  it('count weeks from Monday and months as the calendar does; a gap uses up no place', () => {
    const [monday, sunday, may, march] = [
      Date.UTC(2026, 5, 8),
      Date.UTC(2026, 5, 7, 23),
      Date.UTC(2026, 4, 3),
      Date.UTC(2026, 2, 1),
    ].map((ms) => snapshotNameAt(ms));
    const names = [monday, sunday, may, march].map(String);
    expect(planPrune(names, { ...plain(1), weekly: 2 }, { nowMs: now })).toEqual([march, may]);
    expect(planPrune(names, { ...plain(1), monthly: 3 }, { nowMs: now })).toEqual([sunday]);
  });
});
