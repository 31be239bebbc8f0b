import { describe, expect, it } from 'vitest';
import { adjustExcessBytes, findSpaceShortage, getStartupQuota } from './database-space';

describe('database space', () => {
  it.each([
    ['that is half full', { sizeBytes: 500, inUseBytes: 500 }, null],
    ['that would reach into the reserve', { sizeBytes: 695, inUseBytes: 695 }, 'data'],
    ['with many free pages', { sizeBytes: 945, inUseBytes: 300 }, null],
    ['with many free pages in a file near the quota', { sizeBytes: 965, inUseBytes: 300 }, 'file'],
  ])("decides whether a database %s accepts users' data", (_, space, expected) => {
    expect(findSpaceShortage({ ...space, quotaBytes: 1_000 }, 10)).toBe(expected);
  });

  it.each([
    ['takes the data above the target from the history', 0, 600, 50],
    ['keeps its value once eviction has reached the target', 50, 550, 50],
    ['returns space that other data has freed', 50, 400, 0],
    ['takes no more than the whole budget', 200, 690, 250],
  ])('%s', (_, excessBytes, liveBytes, expected) => {
    expect(adjustExcessBytes(excessBytes, { liveBytes, quotaBytes: 1_000 })).toBe(expected);
  });

  it('starts etcd with enough quota for deletions, however full the database is', () => {
    const mib = (size: number): number => size * 1024 * 1024;
    const quotaFor = (databaseMib: number, quotaMib = 1_600): number =>
      getStartupQuota(mib(quotaMib), mib(databaseMib)) / mib(1);
    expect([0, 900, 1_500, 1_600, 5_000].map((size) => quotaFor(size))).toEqual([1_600, 1_600, 1_600, 1_700, 5_100]);
    // The minimum reserve applies, because even a small change can rewrite a page that holds megabytes.
    expect(quotaFor(16, 16)).toBe(24);
  });
});
