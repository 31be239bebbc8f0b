import { describe, expect, it } from 'vitest';
import { FORECAST_MIN_MS, forecastFull, type SizePoint } from './forecast';

const MINUTE = 60_000;
const DAY = 86_400_000;
const MiB = 1_048_576;
const START = Date.parse('2026-03-01T00:00:00Z');

/** Generates one point per minute for `hours` hours. `inUse` returns the used bytes at a given hour. */
const generatePoints = (hours: number, inUse: (hour: number) => number): SizePoint[] =>
  Array.from({ length: hours * 60 + 1 }, (_, minute) => ({
    atMs: START + minute * MINUTE,
    inUseBytes: inUse(minute / 60),
  }));

describe('forecastFull', () => {
  it('predicts when steady growth reaches the quota', () => {
    // Starting at 100 MiB with 10 MiB per hour, 1,000 MiB is reached after 90 hours, or 66 hours after the last point.
    const points = generatePoints(24, (hour) => (100 + 10 * hour) * MiB);
    expect(forecastFull(points, 1_000 * MiB)).toBe(66 * 60 * MINUTE);
  });

  it('smooths the sawtooth pattern of writes and compactions', () => {
    const points = generatePoints(24, (hour) => (100 + 10 * hour + 40 * (hour % 1)) * MiB);
    const days = (forecastFull(points, 1_000 * MiB) ?? 0) / DAY;
    expect(days).toBeGreaterThan(2.3);
    expect(days).toBeLessThan(2.9);
  });

  it.each([
    ['there are no points', []],
    ['the points cover too little time', generatePoints(1, (hour) => hour * MiB)],
    [
      'there are too few points',
      [
        { atMs: 0, inUseBytes: 1 },
        { atMs: FORECAST_MIN_MS, inUseBytes: 2 },
      ],
    ],
    ['the size is constant', generatePoints(12, () => 100 * MiB)],
    ['the database shrinks', generatePoints(12, (hour) => (500 - hour) * MiB)],
    ['the growth is negligible', generatePoints(12, (hour) => 100 * MiB + hour)],
  ])('returns null if %s', (_title, points) => {
    expect(forecastFull(points, 1_000 * MiB)).toBeNull();
  });

  it('returns 0 for a full database, even with only one point', () => {
    expect(forecastFull([{ atMs: 0, inUseBytes: 10 }], 10)).toBe(0);
  });

  it('never returns a negative time if the latest point is above the trend line', () => {
    const points = [...generatePoints(10, (hour) => hour * MiB), { atMs: START + 601 * MINUTE, inUseBytes: 999 * MiB }];
    expect(forecastFull(points, 1_000 * MiB)).toBeGreaterThanOrEqual(0);
  });
});
