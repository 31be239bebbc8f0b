import { describe, expect, it } from 'vitest';
import { createTestCluster, createTestMember } from '../testing/cluster';
import { fingerprintStatus } from './status-fingerprint';

const r1 = createTestMember('r1', { isLeader: true });
const r2 = createTestMember('r2');
const base = fingerprintStatus(createTestCluster([r1, r2]));

describe('fingerprintStatus', () => {
  it('does not change when only metrics and timestamps change', () => {
    const updated = createTestCluster(
      [
        { ...r1, raftAppliedIndex: '5', dbSizeBytes: 1 },
        { ...r2, lagEntries: 4, rttMs: 9 },
      ],
      { observedAt: '2026-01-02T03:05:00.000Z' },
    );
    expect(fingerprintStatus(updated)).toBe(base);
  });
  it.each([
    ['a phase', createTestCluster([r1, { ...r2, phase: 'unreachable' }])],
    [
      'the leader',
      createTestCluster([
        { ...r1, isLeader: false },
        { ...r2, isLeader: true },
      ]),
    ],
    ['the members', createTestCluster([r1])],
  ])('changes with %s', (_field, status) => expect(fingerprintStatus(status)).not.toBe(base));
});
