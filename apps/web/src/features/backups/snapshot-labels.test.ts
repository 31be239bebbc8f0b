import { describe, expect, it } from 'vitest';
import { describeSnapshotState } from './snapshot-labels';
import { createCopy, createSnapshot } from './testing/snapshots';

const AT = '2026-11-21T03:15:00.000Z';

describe('describeSnapshotState', () => {
  it('states how many copies passed verification', () => {
    expect(describeSnapshotState(createSnapshot(AT))).toBe('passed a test restore');
    expect(
      describeSnapshotState(createSnapshot(AT, { copies: [createCopy('r1'), createCopy('r2', {}, 'pending')] })),
    ).toBe('1 of 2 copies passed a test restore');
  });

  it('does not count the copy of a removed host', () => {
    const copies = [createCopy('r1'), createCopy('r2', { isReplicaRemoved: true }, 'pending')];
    expect(describeSnapshotState(createSnapshot(AT, { copies }))).toBe('passed a test restore');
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
