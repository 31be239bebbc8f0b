import { describe, expect, it } from 'vitest';
import { describeSnapshotState, getLatestRestoreMs } from './snapshot-labels';
import { createCopy, createSnapshot } from './testing/snapshots';

const AT = '2026-11-21T03:15:00.000Z';

describe('describeSnapshotState', () => {
  it('states how many copies passed verification', () => {
    expect(describeSnapshotState(createSnapshot(AT))).toBe('passed a test restore');
    expect(
      describeSnapshotState(createSnapshot(AT, { copies: [createCopy('r1'), createCopy('r2', {}, 'pending')] })),
    ).toBe('1 of 2 copies passed a test restore');
  });

  it('returns the detail of the failed check', () => {
    expect(describeSnapshotState(createSnapshot(AT, { state: 'failed' }))).toBe(
      'the last 32 bytes are not the hash of the rest',
    );
  });

  it('distinguishes a pending verification from offline replicas', () => {
    expect(describeSnapshotState(createSnapshot(AT, { state: 'pending' }))).toBe(
      'the backup is waiting for a test restore',
    );
    expect(
      describeSnapshotState(
        createSnapshot(AT, { state: 'pending', copies: [createCopy('r1', { isReachable: false }, 'pending')] }),
      ),
    ).toBe('all hosts with a copy are offline');
  });
});

describe('getLatestRestoreMs', () => {
  it('returns the most recent measurement', () => {
    const measured = (replica: string, at: string, restoreMs: number | null) =>
      createCopy(replica, { verification: { state: 'verified', at, checks: [], restoreMs } });
    const copies = [
      measured('r1', '2026-11-20T03:16:00.000Z', 900),
      measured('r2', '2026-11-21T03:16:00.000Z', 1_400),
      measured('r3', '2026-11-22T03:16:00.000Z', null),
    ];
    expect(getLatestRestoreMs({ copies })).toBe(1_400);
    expect(getLatestRestoreMs({ copies: [createCopy('r1', {}, 'pending')] })).toBeNull();
  });
});
