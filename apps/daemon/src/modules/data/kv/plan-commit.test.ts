import { describe, expect, it } from 'vitest';
import { createCommitPlan, type KvChange } from './plan-commit';

const createPlan = ({ version = 0, nowMs = 5, quotaBytes = 1_000 } = {}) => {
  const plan = createCommitPlan({ bytes: 0, version, modRevision: 0n, entries: new Map() }, { quotaBytes, nowMs });
  const decide = (change: Pick<KvChange, 'key' | 'value'> & { ifVersion?: number }) => {
    const outcome = plan.decide({ ifVersion: undefined, by: 'ada', spaceError: null, ...change })?.outcome;
    if (outcome === undefined) return 'deferred';
    return outcome.ok ? outcome.data : outcome.error.code;
  };
  return { decide, toUpdate: plan.toUpdate };
};

describe('createCommitPlan', () => {
  it('derives versions from the clock in microseconds, and keeps them increasing after a clock rollback', () => {
    expect(createPlan({ version: 7 }).decide({ key: 'a', value: '' })).toEqual({ key: 'a', version: 5_000 });
    expect(createPlan({ version: 9_000 }).decide({ key: 'a', value: '' })).toEqual({ key: 'a', version: 9_001 });
  });

  it('checks each version against the earlier changes of the same commit', () => {
    const { decide, toUpdate } = createPlan();
    expect([0, 0, 5_000].map((ifVersion) => decide({ key: 'a', value: 'x', ifVersion }))).toEqual([
      { key: 'a', version: 5_000 },
      'STALE_EDIT',
      { key: 'a', version: 5_001 },
    ]);
    expect(toUpdate()).toMatchObject({ version: 5_001, overwritten: [{ key: 'a', version: 5_000 }] });
  });

  it('counts the earlier changes toward the quota, and accepts later changes that fit', () => {
    const { decide, toUpdate } = createPlan();
    const value = 'x'.repeat(500);
    decide({ key: 'a', value });
    expect(decide({ key: 'b', value })).toBe('QUOTA_EXCEEDED');
    decide({ key: 'a', value: '' });
    expect(decide({ key: 'b', value })).toEqual({ key: 'b', version: 5_002 });
    expect([...toUpdate().written.keys()]).toEqual(['a', 'b']);
  });

  it('defers the deletion of a key that the commit writes', () => {
    const { decide } = createPlan();
    expect(decide({ key: 'a', value: null })).toBe('NOT_FOUND');
    decide({ key: 'a', value: '' });
    expect(decide({ key: 'a', value: null })).toBe('deferred');
  });
});
