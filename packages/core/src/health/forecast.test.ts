import { describe, expect, it } from 'vitest';
import { FORECAST_MIN_MS, forecastFull, type SizePoint } from './forecast';

const MINUTE = 60_000;
const DAY = 86_400_000;
const MiB = 1_048_576;
const START = Date.parse('2026-03-01T00:00:00Z');

/** One point a minute for `hours`, by a function of the hour. */
const over = (hours: number, inUse: (hour: number) => number): SizePoint[] =>
  Array.from({ length: hours * 60 + 1 }, (_, minute) => ({
    atMs: START + minute * MINUTE,
    inUseBytes: inUse(minute / 60),
  }));

describe('forecastFull', () => {
  it('says when a steady growth reaches the quota', () => {
    // 100 MiB and 10 more every hour: 1,000 are reached 90 hours after the start, 66 after the last point.
    const points = over(24, (hour) => (100 + 10 * hour) * MiB);
    expect(forecastFull(points, 1_000 * MiB)).toBe(66 * 60 * MINUTE);
  });

  it('looks through the saw of writing and compacting', () => {
    const points = over(24, (hour) => (100 + 10 * hour + 40 * (hour % 1)) * MiB);
    const days = (forecastFull(points, 1_000 * MiB) ?? 0) / DAY;
    expect(days).toBeGreaterThan(2.3);
    expect(days).toBeLessThan(2.9);
  });

  it.each([
    ['nothing is known', []],
    ['too little time is known', over(1, (hour) => hour * MiB)],
    [
      'too few points are known',
      [
        { atMs: 0, inUseBytes: 1 },
        { atMs: FORECAST_MIN_MS, inUseBytes: 2 },
      ],
    ],
    ['it stays as it is', over(12, () => 100 * MiB)],
    ['it shrinks', over(12, (hour) => (500 - hour) * MiB)],
    ['it grows by next to nothing', over(12, (hour) => 100 * MiB + hour)],
  ])('says nothing where %s', (_title, points) => {
    expect(forecastFull(points, 1_000 * MiB)).toBeNull();
  });

  it('says now for a database that is full, however little else is known', () => {
    expect(forecastFull([{ atMs: 0, inUseBytes: 10 }], 10)).toBe(0);
  });

  it('never says less than nothing where the newest point runs ahead of the line', () => {
    const points = [...over(10, (hour) => hour * MiB), { atMs: START + 601 * MINUTE, inUseBytes: 999 * MiB }];
    expect(forecastFull(points, 1_000 * MiB)).toBeGreaterThanOrEqual(0);
  });
});
