import { describe, expect, it } from 'vitest';
import { hasSnapshotFilter, matchesFilter, readSnapshotFilter } from './snapshot-filter';
import { createSnapshot } from './testing/snapshots';

const read = (query: string) => readSnapshotFilter(new URLSearchParams(query));

describe('readSnapshotFilter', () => {
  it('reads the state and day and ignores invalid values', () => {
    expect(read('state=pending&day=2026-11-21')).toEqual({ state: 'pending', day: '2026-11-21' });
    expect(read('state=lost&day=yesterday&name=x')).toEqual({});
    expect(hasSnapshotFilter(read('state=failed'))).toBe(true);
    expect(hasSnapshotFilter(read('name=x'))).toBe(false);
  });
});

describe('matchesFilter', () => {
  const snapshot = createSnapshot('2026-11-18T23:30:00.000Z', { currentAt: '2026-11-20T01:00:00.000Z' });
  it('matches the day of creation and the following days without changes', () => {
    expect(
      ['2026-11-17', '2026-11-18', '2026-11-19', '2026-11-20', '2026-11-21'].map((day) =>
        matchesFilter(snapshot, { day }),
      ),
    ).toEqual([false, true, true, true, false]);
  });
  it('matches by state, alone or combined with a day', () => {
    expect(matchesFilter(snapshot, {})).toBe(true);
    expect(matchesFilter(snapshot, { state: 'verified' })).toBe(true);
    expect(matchesFilter(snapshot, { state: 'failed', day: '2026-11-19' })).toBe(false);
  });
});
