import { describe, expect, it } from 'vitest';
import { fits, isFiltered, readSnapshotFilter } from './snapshot-filter';
import { snapshotAt } from './testing/snapshots';

const read = (query: string) => readSnapshotFilter(new URLSearchParams(query));

describe('readSnapshotFilter', () => {
  it('reads state and day, and leaves out what makes no sense', () => {
    expect(read('state=not-yet&day=2026-11-21')).toEqual({ state: 'not-yet', day: '2026-11-21' });
    expect(read('state=lost&day=yesterday&name=x')).toEqual({});
    expect(isFiltered(read('state=failed'))).toBe(true);
    expect(isFiltered(read('name=x'))).toBe(false);
  });
});

describe('fits', () => {
  const snapshot = snapshotAt('2026-11-18T23:30:00.000Z', { currentAt: '2026-11-20T01:00:00.000Z' });
  it('takes the day it was taken on, and those on which nothing had changed', () => {
    expect(
      ['2026-11-17', '2026-11-18', '2026-11-19', '2026-11-20', '2026-11-21'].map((day) => fits(snapshot, { day })),
    ).toEqual([false, true, true, true, false]);
  });
  it('takes the state alone, or both', () => {
    expect(fits(snapshot, {})).toBe(true);
    expect(fits(snapshot, { state: 'verified' })).toBe(true);
    expect(fits(snapshot, { state: 'failed', day: '2026-11-19' })).toBe(false);
  });
});
