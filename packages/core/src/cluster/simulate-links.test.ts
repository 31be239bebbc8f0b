import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { LinkPair, PartitionedCluster } from './partitions';
import { type QuorumMember, reportQuorum } from './quorum';
import { simulateLinks } from './simulate-links';

/**
 * Builds members from a layout string: "V" is a voter, "v" a voter that is down, "L" a learner, and "*" precedes the
 * leader. The IDs are a, b, c, …, and a cut link is written as two IDs, such as "ab".
 */
const cluster = (layout: string): QuorumMember[] =>
  [...layout.matchAll(/(\*?)([VvL])/g)].map(([, star, letter = 'V'], index) => {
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
const simulate = (layout: string, { down = '', cut = '' } = {}) =>
  simulateLinks({ members: cluster(layout), down: [...down], cut: cuts(cut) });
const predict = (...args: Parameters<typeof simulate>) =>
  simulate(...args).replicas.map(({ prediction }) => prediction);

describe('simulateLinks', () => {
  it('keeps a leader that reaches a majority, and isolates the follower behind the cut link', () => {
    const { leaderId, candidateIds, needsElection, report } = simulate('*VVV', { cut: 'ab' });
    expect({ leaderId, candidateIds, needsElection }).toEqual({
      leaderId: 'a',
      candidateIds: ['a', 'b', 'c'],
      needsElection: false,
    });
    expect(predict('*VVV', { cut: 'ab' })).toEqual(['leader', 'no-leader', 'follower']);
    expect(report).toMatchObject({ reachable: 3, hasQuorum: true });
  });

  it('reduces failure tolerance for a cut link even though all voters are up', () => {
    expect(simulate('*VVV').report).toMatchObject({ toleranceNow: 1 });
    expect(simulate('*VVV', { cut: 'bc' }).report).toMatchObject({
      toleranceNow: 0,
      summary: 'does not survive another failure',
    });
  });

  it('requires an election in the majority partition when the leader is isolated', () => {
    const { leaderId, needsElection, groups } = simulate('*VVV', { cut: 'ab ac' });
    expect({ leaderId, needsElection }).toEqual({ leaderId: null, needsElection: true });
    expect(groups).toEqual([
      { memberIds: ['b', 'c'], voters: 2, hasQuorum: true },
      { memberIds: ['a'], voters: 1, hasQuorum: false },
    ]);
    expect(predict('*VVV', { cut: 'ab ac' })).toEqual(['no-leader', 'follower', 'follower']);
  });

  it('elects the hub of a star topology, which is the only candidate', () => {
    const star = { cut: 'ab ac ad bc bd cd' };
    expect(simulate('*VVVVV', star)).toMatchObject({ leaderId: 'e', candidateIds: ['e'], needsElection: true });
    expect(predict('*VVVVV', star)).toEqual(['follower', 'follower', 'follower', 'follower', 'leader']);
    expect(simulate('*VVVVV', star).report.toleranceNow).toBe(0);
  });

  it('reports a replica as undecided if it cannot reach one of the candidates', () => {
    const { replicas } = simulate('*VVVV', { down: 'a', cut: 'bL' });
    expect(replicas.map(({ prediction }) => prediction)).toEqual(['down', 'follower', 'follower', 'follower']);
    // b, c, d and e can all win. The link between b and d is cut, so if either wins, the other has no leader.
    expect(predict('*VVVVV', { down: 'a', cut: 'bd' })).toEqual([
      'down',
      'undecided',
      'follower',
      'undecided',
      'follower',
    ]);
  });

  it('reports a partition, not failed voters, when all links are cut', () => {
    const { report, candidateIds } = simulate('*VVV', { cut: 'ab ac bc' });
    expect(candidateIds).toEqual([]);
    expect(report).toMatchObject({
      hasQuorum: false,
      reachable: 1,
      toleranceNow: 0,
      summary: 'cannot write: no replica reaches 2 of 3 voters',
    });
  });

  it('lets a learner replicate while it reaches the leader, but never makes it a candidate', () => {
    expect(predict('*VVVL')).toEqual(['leader', 'follower', 'follower', 'learner']);
    expect(predict('*VVVL', { cut: 'ad' })).toEqual(['leader', 'follower', 'follower', 'no-leader']);
    expect(simulate('*VL').candidateIds).toEqual(['a']);
  });

  it('handles a cluster without members', () =>
    expect(simulateLinks({ members: [], down: [], cut: [] })).toMatchObject({
      groups: [],
      replicas: [],
      leaderId: null,
    }));
});

const arbitraryCluster: fc.Arbitrary<PartitionedCluster> = fc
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
const isCut = ({ cut }: PartitionedCluster, a: string, b: string) =>
  cut.some((pair) => a !== b && pair.includes(a) && pair.includes(b));

describe('simulateLinks on random clusters', () => {
  const check = (property: (input: PartitionedCluster, result: ReturnType<typeof simulateLinks>) => void) =>
    fc.assert(fc.property(arbitraryCluster, (input) => void property(input, simulateLinks(input))));

  it('matches reportQuorum when no link is cut', () =>
    check(({ members, down }) => {
      const after = members.map((member) => ({ ...member, up: member.up && !down.includes(member.id) }));
      expect(simulateLinks({ members, down, cut: [] }).report).toEqual(reportQuorum(after));
    }));

  it('never gives two partitions a quorum', () =>
    check((_, { groups, report }) =>
      expect(groups.filter((group) => group.hasQuorum)).toHaveLength(report.hasQuorum ? 1 : 0),
    ));

  it('puts each running member in exactly one partition', () =>
    check(({ members, down }, { groups }) =>
      expect(groups.flatMap((group) => group.memberIds).sort()).toEqual(
        members
          .filter((member) => member.up && !down.includes(member.id))
          .map(({ id }) => id)
          .sort(),
      ),
    ));

  it('lists a voter as a candidate only if it reaches a majority directly', () =>
    check((input, { candidateIds, report }) => {
      for (const id of candidateIds) {
        const reachableVoters = input.members.filter(
          (member) =>
            member.role === 'voter' && member.up && !input.down.includes(member.id) && !isCut(input, id, member.id),
        );
        expect(reachableVoters.length).toBeGreaterThanOrEqual(report.needed);
        expect(reachableVoters.map((member) => member.id)).toContain(id);
      }
    }));

  it('never reports a replica as working when it is cut off from the leader', () =>
    check((input, { leaderId, replicas }) => {
      for (const replica of replicas)
        if (leaderId !== null && isCut(input, replica.id, leaderId))
          expect(['no-leader', 'down', 'undecided']).toContain(replica.prediction);
    }));

  it('never improves when another link is cut', () =>
    check((input, { report }) => {
      const [first, second] = input.members;
      if (!first || !second) return;
      const worse = simulateLinks({ ...input, cut: [...input.cut, [first.id, second.id]] }).report;
      expect(worse.reachable).toBeLessThanOrEqual(report.reachable);
      expect(worse.toleranceNow).toBeLessThanOrEqual(report.toleranceNow);
    }));
});
