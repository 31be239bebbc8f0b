import { describe, expect, it } from 'vitest';
import { planPrune, type Retention } from './retention';
import { formatSnapshotName } from './snapshot-name';

const HOUR = 3_600_000;
const now = Date.UTC(2026, 5, 10, 12, 30);
const keepNewest = (newest: number): Retention => ({ newest, hourly: 0, daily: 0, weekly: 0, monthly: 0 });
const makeNames = (count: number, stepMs: number): string[] =>
  Array.from({ length: count }, (_, index) => formatSnapshotName(now - index * stepMs));

describe('planPrune with a count', () => {
  it('keeps the newest snapshots and returns the rest, oldest first', () => {
    const names = makeNames(5, HOUR);
    expect(planPrune(names, keepNewest(2), { nowMs: now })).toEqual([names[4], names[3], names[2]]);
  });

  it('keeps at least one snapshot, and never returns unrelated files or protected snapshots', () => {
    const names = makeNames(3, HOUR);
    expect(
      planPrune([...names, 'keep.me', 'quorate-x.db'], keepNewest(0), { nowMs: now, held: new Set([names[2] ?? '']) }),
    ).toEqual([names[1]]);
    expect(planPrune(['keep.me'], keepNewest(1), { nowMs: now })).toEqual([]);
  });
});

describe('planPrune with future-dated snapshots', () => {
  it('keeps them without counting them toward the retention', () => {
    const real = makeNames(4, HOUR);
    const ahead = makeNames(3, HOUR).map((_, index) => formatSnapshotName(now + (index + 1) * 24 * HOUR));
    expect(planPrune([...real, ...ahead], { ...keepNewest(2), daily: 1 }, { nowMs: now })).toEqual([real[3], real[2]]);
    // If the local clock is a month behind, all snapshots appear to be in the future.
    expect(planPrune(real, keepNewest(1), { nowMs: now - 30 * 24 * HOUR })).toEqual([]);
  });
});

describe('planPrune with tiers', () => {
  it('keeps the newest snapshot of each period, and lets tiers share a snapshot', () => {
    // One snapshot every half hour for three days.
    const names = makeNames(144, HOUR / 2);
    const dropped = new Set(planPrune(names, { ...keepNewest(1), hourly: 3, daily: 3 }, { nowMs: now }));
    const kept = names.filter((name) => !dropped.has(name));
    expect(kept).toEqual([
      formatSnapshotName(now),
      formatSnapshotName(now - HOUR),
      formatSnapshotName(now - 2 * HOUR),
      formatSnapshotName(Date.UTC(2026, 5, 9, 23, 30)),
      formatSnapshotName(Date.UTC(2026, 5, 8, 23, 30)),
    ]);
  });

  it('uses weeks that start on Monday and calendar months, and does not count empty periods', () => {
    const [monday, sunday, may, march] = [
      Date.UTC(2026, 5, 8),
      Date.UTC(2026, 5, 7, 23),
      Date.UTC(2026, 4, 3),
      Date.UTC(2026, 2, 1),
    ].map((ms) => formatSnapshotName(ms));
    const names = [monday, sunday, may, march].map(String);
    expect(planPrune(names, { ...keepNewest(1), weekly: 2 }, { nowMs: now })).toEqual([march, may]);
    expect(planPrune(names, { ...keepNewest(1), monthly: 3 }, { nowMs: now })).toEqual([sunday]);
  });
});

it.each([
  ['daily', 'Europe/Berlin', '2027-03-28T01:30+01:00', '2027-03-29T01:30+02:00'],
  ['weekly', 'America/Los_Angeles', '2027-01-03T23:00-08:00', '2027-01-04T01:00-08:00'],
  ['monthly', 'Pacific/Auckland', '2026-12-31T23:00+13:00', '2027-01-01T01:00+13:00'],
  ['hourly', 'Asia/Kolkata', '2027-01-01T09:50+05:30', '2027-01-01T10:10+05:30'],
  ['hourly', 'Europe/Berlin', '2027-10-31T02:30+02:00', '2027-10-31T02:30+01:00'],
])('planPrune counts %s periods in %s', (tier, zone, earlier, later) => {
  const nowMs = Date.parse(later);
  const names = [nowMs, nowMs - 60_000, Date.parse(earlier)].map((ms) => formatSnapshotName(ms));
  expect(planPrune(names, { ...keepNewest(1), [tier]: 7, zone }, { nowMs })).toEqual([names[1]]);
});
