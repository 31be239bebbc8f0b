import { describe, expect, it } from 'vitest';
import { createTestCluster, createTestMember } from '../testing/cluster';
import type { Connection } from './connection';
import { getReadBlockedReason, getWriteBlockedReason, isStaleStatus } from './freshness';

const status = createTestCluster([createTestMember('r1'), createTestMember('r2'), createTestMember('r3')]);
const at = Date.parse(status.observedAt);
const lost: Connection = { phase: 'lost', failures: 3 };

describe('isStaleStatus', () => {
  it('is false for an old status while the stream is live', () =>
    expect(isStaleStatus({ status, connection: { phase: 'live' }, nowMs: at + 3_600_000 })).toBe(false));
  it('tolerates a short interruption', () =>
    expect(isStaleStatus({ status, connection: lost, nowMs: at + 12_000 })).toBe(false));
  it('is true after two missed polls', () =>
    expect(isStaleStatus({ status, connection: lost, nowMs: at + 12_001 })).toBe(true));
});

describe('getWriteBlockedReason', () => {
  it('returns null while the serving replica can write', () => expect(getWriteBlockedReason(status)).toBeNull());
  it('reports lost quorum, which also blocks reading lists', () => {
    const down = createTestCluster([
      createTestMember('r1'),
      createTestMember('r2', { phase: 'unreachable' }),
      createTestMember('r3', { phase: 'unreachable' }),
    ]);
    expect(getWriteBlockedReason(down)).toMatch(/no quorum/);
    expect([getReadBlockedReason(down), getReadBlockedReason(status)]).toEqual([expect.stringMatching(/quorum/), null]);
  });
  it('reports that the serving replica is a learner', () => {
    expect(getWriteBlockedReason({ ...status, servedBy: { ...status.servedBy, role: 'learner' } })).toMatch(/learner/);
  });
});
