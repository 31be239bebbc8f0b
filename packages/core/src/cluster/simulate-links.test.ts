import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { CutCluster, LinkPair } from './cuts';
import { type QuorumMember, reportQuorum } from './quorum';
import { simulateLinks } from './simulate-links';

/** "V" voter, "v" voter that is down, "L" learner, "*" before the leader; ids a, b, c … */
const cluster = (picture: string): QuorumMember[] =>
  [...picture.matchAll(/(\*?)([VvL])/g)].map(([, star, letter = 'V'], index) => {
    const id = String.fromCharCode(97 + index);
    return {
      id,
      name: `n${id}`,
      role: letter === 'L' ? 'learner' : 'voter',
      up: letter !== 'v',
      isLeader: star === '*',
    };
  });
const cuts = (text: string): LinkPair[] =>
  text.split(' ').flatMap((pair): LinkPair[] => (pair === '' ? [] : [[pair.charAt(0), pair.charAt(1)]]));
const simulate = (picture: string, { down = '', cut = '' } = {}) =>
  simulateLinks({ members: cluster(picture), down: [...down], cut: cuts(cut) });
const outlooks = (...args: Parameters<typeof simulate>) => simulate(...args).replicas.map(({ outlook }) => outlook);

describe('simulateLinks', () => {
  it('keeps the leader while it reaches a majority, and leaves the one behind a cut link without a leader', () => {
    const { leaderId, candidateIds, needsElection, report } = simulate('*VVV', { cut: 'ab' });
    expect({ leaderId, candidateIds, needsElection }).toEqual({
      leaderId: 'a',
      candidateIds: ['a', 'b', 'c'],
      needsElection: false,
    });
    expect(outlooks('*VVV', { cut: 'ab' })).toEqual(['leads', 'alone', 'follows']);
    expect(report).toMatchObject({ reachable: 3, hasQuorum: true });
  });

  it('shows that a cut link costs tolerance although all voters are up', () => {
    expect(simulate('*VVV').report).toMatchObject({ toleranceNow: 1 });
    expect(simulate('*VVV', { cut: 'bc' }).report).toMatchObject({
      toleranceNow: 0,
      summary: 'does not survive another failure',
    });
  });

  it('elects the only one that reaches a majority when the leader is cut off', () => {
    const { leaderId, needsElection, groups } = simulate('*VVV', { cut: 'ab ac' });
    expect({ leaderId, needsElection }).toEqual({ leaderId: null, needsElection: true });
    expect(groups).toEqual([
      { memberIds: ['b', 'c'], voters: 2, hasQuorum: true },
      { memberIds: ['a'], voters: 1, hasQuorum: false },
    ]);
    expect(outlooks('*VVV', { cut: 'ab ac' })).toEqual(['alone', 'follows', 'follows']);
  });

  it('finds the hub of a star, and that only it can lead', () => {
    const star = { cut: 'ab ac ad bc bd cd' };
    expect(simulate('*VVVVV', star)).toMatchObject({ leaderId: 'e', candidateIds: ['e'], needsElection: true });
    expect(outlooks('*VVVVV', star)).toEqual(['follows', 'follows', 'follows', 'follows', 'leads']);
    expect(simulate('*VVVVV', star).report.toleranceNow).toBe(0);
  });

  it('says that a replica depends on the election when a cut link stands between it and one who may win', () => {
    const { replicas } = simulate('*VVVV', { down: 'a', cut: 'bL' });
    expect(replicas.map(({ outlook }) => outlook)).toEqual(['down', 'follows', 'follows', 'follows']);
    // d is cut from b; b, c and e reach three of five each, d too: whoever leads, one of b and d may be left out.
    expect(outlooks('*VVVVV', { down: 'a', cut: 'bd' })).toEqual([
      'down',
      'undecided',
      'follows',
      'undecided',
      'follows',
    ]);
  });

  it('calls a cluster of single voters split, not down', () => {
    const { report, candidateIds } = simulate('*VVV', { cut: 'ab ac bc' });
    expect(candidateIds).toEqual([]);
    expect(report).toMatchObject({
      hasQuorum: false,
      reachable: 1,
      toleranceNow: 0,
      summary: 'cannot write: no replica reaches 2 of 3 voters',
    });
  });

  it('lets a learner copy while it reaches the leader, and never vote', () => {
    expect(outlooks('*VVVL')).toEqual(['leads', 'follows', 'follows', 'copies']);
    expect(outlooks('*VVVL', { cut: 'ad' })).toEqual(['leads', 'follows', 'follows', 'alone']);
    expect(simulate('*VL').candidateIds).toEqual(['a']);
  });

  it('says nothing of nobody', () =>
    expect(simulateLinks({ members: [], down: [], cut: [] })).toMatchObject({
      groups: [],
      replicas: [],
      leaderId: null,
    }));
});

const arbitrary: fc.Arbitrary<CutCluster> = fc
  .tuple(
    fc.array(
      fc.record({ role: fc.constantFrom('voter' as const, 'voter' as const, 'learner' as const), up: fc.boolean() }),
      { maxLength: 7 },
    ),
    fc.array(fc.tuple(fc.nat(6), fc.nat(6)), { maxLength: 21 }),
    fc.array(fc.nat(6), { maxLength: 3 }),
    fc.nat(6),
  )
  .map(([list, pairs, down, leader]) => {
    const members = list.map(
      (member, n): QuorumMember => ({
        ...member,
        id: `a${n}`,
        name: `n${n}`,
        isLeader: n === leader && member.role === 'voter' && member.up,
      }),
    );
    return { members, down: down.map((n) => `a${n}`), cut: pairs.map(([a, b]): LinkPair => [`a${a}`, `a${b}`]) };
  });
const isCut = ({ cut }: CutCluster, a: string, b: string) =>
  cut.some((pair) => a !== b && pair.includes(a) && pair.includes(b));

describe('every simulation', () => {
  const check = (property: (given: CutCluster, result: ReturnType<typeof simulateLinks>) => void) =>
    fc.assert(fc.property(arbitrary, (given) => void property(given, simulateLinks(given))));

  it('agrees with the plain arithmetic of votes when no link is cut', () =>
    check(({ members, down }) => {
      const after = members.map((member) => ({ ...member, up: member.up && !down.includes(member.id) }));
      expect(simulateLinks({ members, down, cut: [] }).report).toEqual(reportQuorum(after));
    }));

  it('never lets two parts of a cluster have quorum', () =>
    check((_, { groups, report }) =>
      expect(groups.filter((group) => group.hasQuorum)).toHaveLength(report.hasQuorum ? 1 : 0),
    ));

  it('puts each member that is up into exactly one part', () =>
    check(({ members, down }, { groups }) =>
      expect(groups.flatMap((group) => group.memberIds).sort()).toEqual(
        members
          .filter((member) => member.up && !down.includes(member.id))
          .map(({ id }) => id)
          .sort(),
      ),
    ));

  it('only lets a voter lead that reaches a majority directly', () =>
    check((given, { candidateIds, report }) => {
      for (const id of candidateIds) {
        const near = given.members.filter(
          (member) =>
            member.role === 'voter' && member.up && !given.down.includes(member.id) && !isCut(given, id, member.id),
        );
        expect(near.length).toBeGreaterThanOrEqual(report.needed);
        expect(near.map((member) => member.id)).toContain(id);
      }
    }));

  it('never says that a replica works which is cut off from the leader', () =>
    check((given, { leaderId, replicas }) => {
      for (const replica of replicas)
        if (leaderId !== null && isCut(given, replica.id, leaderId))
          expect(['alone', 'down', 'undecided']).toContain(replica.outlook);
    }));

  it('is not made better by cutting one more link', () =>
    check((given, { report }) => {
      const [first, second] = given.members;
      if (!first || !second) return;
      const worse = simulateLinks({ ...given, cut: [...given.cut, [first.id, second.id]] }).report;
      expect(worse.reachable).toBeLessThanOrEqual(report.reachable);
      expect(worse.toleranceNow).toBeLessThanOrEqual(report.toleranceNow);
    }));
});
