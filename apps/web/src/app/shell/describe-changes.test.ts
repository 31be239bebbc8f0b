import { describe, expect, it } from 'vitest';
import { createTestCluster, createTestMember } from '../../lib/testing/cluster';
import { describeChanges } from './describe-changes';

const r1 = createTestMember('r1', { isLeader: true });
const r2 = createTestMember('r2');
const r3 = createTestMember('r3');

describe('describeChanges', () => {
  it('reports nothing when only metrics change', () => {
    expect(
      describeChanges(
        createTestCluster([r1, r2]),
        createTestCluster([{ ...r1, raftAppliedIndex: '9', lastContactAt: '2026-01-02T03:04:06Z' }, r2]),
      ),
    ).toEqual([]);
  });
  it('reports an unreachable member and the remaining failure tolerance', () => {
    expect(
      describeChanges(createTestCluster([r1, r2, r3]), createTestCluster([r1, r2, { ...r3, phase: 'unreachable' }])),
    ).toEqual(['r3 is now unreachable.', 'Does not survive another failure.']);
  });
  it('reports a new learner and its promotion', () => {
    const learner = createTestMember('r3', { role: 'learner', phase: 'catching-up' });
    expect(describeChanges(createTestCluster([r1, r2]), createTestCluster([r1, r2, learner]))).toEqual([
      'r3 was added as a learner.',
    ]);
    expect(describeChanges(createTestCluster([r1, r2, learner]), createTestCluster([r1, r2, r3]))).toEqual([
      'r3 is now a voter.',
      'r3 is now ready.',
      'Survives 1 more failure.',
    ]);
  });
  it('reports a removed member', () =>
    expect(describeChanges(createTestCluster([r1, r2]), createTestCluster([r1]))).toContain('r2 was removed.'));
  it('reports a new leader and the loss of the leader', () => {
    const next = createTestCluster([
      { ...r1, isLeader: false },
      { ...r2, isLeader: true },
    ]);
    expect(describeChanges(createTestCluster([r1, r2]), next)).toEqual(['r2 is now the leader.']);
    expect(describeChanges(next, createTestCluster([{ ...r1, isLeader: false }, r2]))).toEqual([
      'The cluster has no leader.',
    ]);
  });
});
