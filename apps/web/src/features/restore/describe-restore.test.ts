import { getChangedKinds } from '@quorate/core/browse/restore-changes';
import { describe, expect, it } from 'vitest';
import { describeReplica, describeRestoredCounts, formatRestoreDuration, getRestoreTitle } from './describe-restore';
import { createRestorePlan, createRestoreStatus, SNAPSHOT } from './testing/restores';

describe('describeReplica', () => {
  it('treats an unreachable replica as restarting only while the replicas switch data', () => {
    expect(describeReplica({ isReachable: false, phase: null }, 'committed').label).toBe('Restarting');
    expect(describeReplica({ isReachable: false, phase: null }, 'preparing')).toEqual({
      tone: 'warning',
      label: 'Unreachable',
    });
    expect(describeReplica({ isReachable: false, phase: null }, 'aborted').label).toBe('Unreachable');
  });
  it('labels the phase of a reachable replica', () => {
    expect(describeReplica({ isReachable: true, phase: null }, 'prepared').label).toBe('Pending');
    expect(describeReplica({ isReachable: true, phase: 'done' }, 'switched')).toEqual({ tone: 'ok', label: 'Running' });
    expect(describeReplica({ isReachable: true, phase: 'aborted' }, 'aborted').label).toBe('Unchanged');
  });
});

describe('getRestoreTitle', () => {
  it('describes a restore at each stage', () => {
    expect(getRestoreTitle(createRestoreStatus('preparing', []))).toBe(`Restoring the cluster from ${SNAPSHOT}`);
    expect(getRestoreTitle(createRestoreStatus('done', []))).toBe(`The cluster was restored from ${SNAPSHOT}`);
    expect(getRestoreTitle(createRestoreStatus('aborted', []))).toBe(
      'The restore was aborted, and no data was changed',
    );
  });
  it('reports a completed restore although a host is down or was removed', () => {
    expect(getRestoreTitle(createRestoreStatus('done', ['done', 'silent']))).toMatch(/^The cluster was restored/);
  });
  it('describes an undo at each stage', () => {
    const undo = { kind: 'undo', name: null } as const;
    expect(getRestoreTitle(createRestoreStatus('committed', [], undo))).toBe('Undoing the restore');
    expect(getRestoreTitle(createRestoreStatus('done', [], undo))).toBe('The restore was undone');
    expect(getRestoreTitle(createRestoreStatus('aborted', [], undo))).toBe(
      'The undo was aborted, and no data was changed',
    );
  });
});

describe('restore result', () => {
  it('reports the duration up to the last known step', () => {
    expect(formatRestoreDuration(createRestoreStatus('done', []))).toBe('8 s');
    expect(formatRestoreDuration(createRestoreStatus('preparing', [], { steps: [] }))).toBe('0 s');
  });
  it('reports whether the record counts match the backup', () => {
    const counts = { kinds: 1, records: 3, differences: [] };
    expect(describeRestoredCounts({ counts: null })).toBeNull();
    expect(describeRestoredCounts({ counts })).toBe(
      'Restored 3 records of 1 type. All record counts match the backup.',
    );
    const mismatched = { ...counts, differences: [{ kind: 'jobs', inSnapshot: 4, restored: 3 }] };
    expect(describeRestoredCounts({ counts: mismatched })).toBe(
      'Restored 3 records of 1 type. The record count differs from the backup for 1 type.',
    );
  });
});

describe('restore plan', () => {
  it('lists the kinds that change or whose changes are unknown', () => {
    const same = { kind: 'ca', inSnapshot: 1, now: 1, lost: 0, returning: 0 };
    const edited = { kind: 'access', inSnapshot: 4, now: 4, lost: 1, returning: 0 };
    const unknown = { kind: 'jobs', inSnapshot: 4, now: 4, lost: null, returning: null };
    expect(getChangedKinds(createRestorePlan({ changes: [same, edited, unknown] })).map(({ kind }) => kind)).toEqual([
      'access',
      'jobs',
    ]);
  });
});
