import { describe, expect, it } from 'vitest';
import { hasRoomForJobs, quotaAtStart } from './database-room';

describe('a database', () => {
  it.each([
    ['half full', { sizeBytes: 500, inUseBytes: 500 }, 10, true],
    ['nearly full', { sizeBytes: 895, inUseBytes: 895 }, 10, false],
    ['with much that is free in its file', { sizeBytes: 950, inUseBytes: 300 }, 10, true],
    ['with much that is free in a file that is as large as it may be', { sizeBytes: 965, inUseBytes: 300 }, 10, false],
  ])('%s takes new jobs or does not', (_, room, wanted, takes) => {
    expect(hasRoomForJobs({ ...room, quotaBytes: 1_000 }, wanted)).toBe(takes);
  });

  it('has room for what deletes when etcd starts, however full it is', () => {
    const mib = (size: number): number => size * 1024 * 1024;
    const quotaFor = (databaseMib: number, quotaMib = 1_600): number =>
      quotaAtStart(mib(quotaMib), mib(databaseMib)) / mib(1);
    expect([0, 900, 1_500, 1_600, 5_000].map((size) => quotaFor(size))).toEqual([1_600, 1_600, 1_600, 1_700, 5_100]);
    // A page with records of a megabyte is written anew for a change of some bytes.
    expect(quotaFor(16, 16)).toBe(24);
  });
});
