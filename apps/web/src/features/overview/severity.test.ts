import { describe, expect, it } from 'vitest';
import { clusterOf, memberOf } from '../../lib/testing/cluster';
import { describeCutTolerance, judgeTolerance } from './severity';

const judge = (voters: number, down: number) =>
  judgeTolerance(
    clusterOf(
      Array.from({ length: voters }, (_, index) =>
        memberOf(`r${index}`, { phase: index < down ? 'unreachable' : 'ready' }),
      ),
    ).quorum,
  );

describe('judgeTolerance', () => {
  it.each([
    [1, 0, 'warning', 'No redundancy'],
    [2, 0, 'warning', 'At risk'],
    [3, 0, 'ok', 'Healthy'],
    [3, 1, 'warning', 'At risk'],
    [3, 2, 'critical', 'No quorum'],
    [5, 1, 'warning', 'Degraded'],
    [5, 2, 'warning', 'At risk'],
    [5, 3, 'critical', 'No quorum'],
  ])('of %i voters with %i down is %s: %s', (voters, down, tone, words) =>
    expect(judge(voters, down)).toEqual({ tone, words }),
  );
});

describe('describeCutTolerance', () => {
  const members = ['a', 'b', 'c'].map((id) => memberOf(id, { id, isLeader: id === 'a' }));
  const cut = (toId: string) => ({ fromId: 'a', toId, state: 'cut' as const, rttMs: null });
  it('says what the votes alone do not: a cut link costs tolerance although all voters are up', () => {
    expect(describeCutTolerance(clusterOf(members, { links: [cut('b')] }))).toBe('does not survive another failure');
  });
  it('is silent while no link is cut, and where it costs nothing more', () => {
    expect(describeCutTolerance(clusterOf(members))).toBeNull();
    const five = ['a', 'b', 'c', 'd', 'e'].map((id) =>
      memberOf(id, { id, role: id === 'e' ? 'learner' : 'voter', phase: id === 'e' ? 'catching-up' : 'ready' }),
    );
    expect(
      describeCutTolerance(clusterOf(five, { links: [cut('e')], quorum: clusterOf(five.slice(0, 4)).quorum })),
    ).toBeNull();
  });
});
