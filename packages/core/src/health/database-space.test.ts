import { describe, expect, it } from 'vitest';
import { getStartupQuota, hasSpaceForJobs } from './database-space';

describe('database space', () => {
  it.each([
    ['that is half full', { sizeBytes: 500, inUseBytes: 500 }, 10, true],
    ['that is nearly full', { sizeBytes: 895, inUseBytes: 895 }, 10, false],
    ['with many free pages', { sizeBytes: 950, inUseBytes: 300 }, 10, true],
    ['with many free pages in a file near the quota', { sizeBytes: 965, inUseBytes: 300 }, 10, false],
  ])('decides whether a database %s accepts new jobs', (_, space, wantedBytes, expected) => {
    expect(hasSpaceForJobs({ ...space, quotaBytes: 1_000 }, wantedBytes)).toBe(expected);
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
