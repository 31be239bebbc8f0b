import { describe, expect, it } from 'vitest';
import { createTestCluster, createTestMember } from '../../lib/testing/cluster';
import { describePartitionedTolerance, evaluateTolerance } from './severity';

const evaluate = (voters: number, down: number) =>
  evaluateTolerance(
    createTestCluster(
      Array.from({ length: voters }, (_, index) =>
        createTestMember(`r${index}`, { phase: index < down ? 'unreachable' : 'ready' }),
      ),
    ).quorum,
  );

describe('evaluateTolerance', () => {
  it.each([
    [1, 0, 'neutral', 'No redundancy'],
    [2, 0, 'neutral', 'At risk'],
    [3, 0, 'ok', 'Healthy'],
    [3, 1, 'warning', 'At risk'],
    [3, 2, 'critical', 'No quorum'],
    [5, 1, 'warning', 'Degraded'],
    [5, 2, 'warning', 'At risk'],
    [5, 3, 'critical', 'No quorum'],
  ])('rates %i voters with %i down as %s: %s', (voters, down, tone, label) =>
    expect(evaluate(voters, down)).toEqual({ tone, label }),
  );
});

describe('describePartitionedTolerance', () => {
  const members = ['a', 'b', 'c'].map((id) => createTestMember(id, { id, isLeader: id === 'a' }));
  const cut = (toId: string) => ({ fromId: 'a', toId, state: 'cut' as const, rttMs: null });
  it('reports the reduced tolerance when a link is down although all voters are up', () => {
    expect(describePartitionedTolerance(createTestCluster(members, { links: [cut('b')] }))).toBe(
      'does not survive another failure',
    );
  });
  it('returns null when no link is down or the tolerance is unaffected', () => {
    expect(describePartitionedTolerance(createTestCluster(members))).toBeNull();
    const five = ['a', 'b', 'c', 'd', 'e'].map((id) =>
      createTestMember(id, { id, role: id === 'e' ? 'learner' : 'voter', phase: id === 'e' ? 'catching-up' : 'ready' }),
    );
    expect(
      describePartitionedTolerance(
        createTestCluster(five, { links: [cut('e')], quorum: createTestCluster(five.slice(0, 4)).quorum }),
      ),
    ).toBeNull();
  });
});
