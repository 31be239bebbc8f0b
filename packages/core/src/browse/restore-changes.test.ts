import { describe, expect, it } from 'vitest';
import { planChanges } from './restore-changes';

describe('planChanges', () => {
  it('counts lost and returning records per kind, with the largest change first', () => {
    const changes = planChanges(
      { jobs: 10, access: 4, ca: 1 },
      { jobs: { total: 12, created: 5, changed: 2 }, access: { total: 4, created: 0, changed: 0 } },
      { isComparable: true },
    );
    expect(changes).toEqual([
      { kind: 'jobs', inSnapshot: 10, now: 12, lost: 7, returning: 3 },
      { kind: 'ca', inSnapshot: 1, now: 0, lost: 0, returning: 1 },
      { kind: 'access', inSnapshot: 4, now: 4, lost: 0, returning: 0 },
    ]);
  });

  it('does not count records as lost or returning if the restore keeps their newer state', () => {
    const live = { compute: { total: 3, created: 2, changed: 1 }, events: { total: 9, created: 9, changed: 0 } };
    expect(planChanges({ compute: 1, schedules: 1 }, live, { isComparable: true })).toEqual([]);
  });

  it('returns null counts if the snapshot and the live data are not comparable', () => {
    expect(planChanges({ jobs: 1 }, { jobs: { total: 3, created: 3, changed: 0 } }, { isComparable: false })).toEqual([
      { kind: 'jobs', inSnapshot: 1, now: 3, lost: null, returning: null },
    ]);
  });
});
