import { describe, expect, it } from 'vitest';
import { compareCounts, describeCounts } from './counts';

describe('compareCounts', () => {
  it('reports no differences if all counts match', () => {
    const counts = compareCounts({ jobs: 3, access: 2 }, { access: 2, jobs: 3 });
    expect(counts).toEqual({ kinds: 2, records: 5, differences: [] });
    expect(counts && describeCounts(counts)).toBe('5 records of 2 kinds; all counts match the backup');
  });

  it('lists every kind whose count differs, including kinds on only one side', () => {
    const counts = compareCounts({ jobs: 3, access: 2, ca: 1 }, { jobs: 4, access: 2, other: 7 });
    expect(counts?.differences).toEqual([
      { kind: 'ca', inSnapshot: 1, restored: 0 },
      { kind: 'jobs', inSnapshot: 3, restored: 4 },
      { kind: 'other', inSnapshot: 0, restored: 7 },
    ]);
    expect(counts && describeCounts(counts)).toBe(
      '13 records; some counts differ from the backup: ca: 0 restored, 1 in the backup; jobs: 4 restored, 3 in the backup; other: 7 restored, 0 in the backup',
    );
  });

  it('returns null if the counts of the snapshot are unknown', () => {
    expect(compareCounts(null, { jobs: 1 })).toBeNull();
  });

  it('handles empty counts', () => {
    expect(compareCounts({}, {})).toEqual({ kinds: 0, records: 0, differences: [] });
  });
});
