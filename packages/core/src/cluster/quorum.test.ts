import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { previewPromotion, previewRemoval } from './preview-change';
import { type QuorumMember, reportQuorum } from './quorum';

/**
 * Builds members from a layout string: "V" is a voter and "L" a learner, lowercase means down, and "*" precedes the
 * leader. The names are n0, n1, … and the IDs are a0, a1, ….
 */
const cluster = (layout: string): QuorumMember[] => {
  const members: QuorumMember[] = [];
  let isLeader = false;
  for (const letter of layout) {
    if (letter === '*') {
      isLeader = true;
      continue;
    }
    const n = members.length;
    members.push({
      id: `a${n}`,
      name: `n${n}`,
      role: letter.toLowerCase() === 'v' ? 'voter' : 'learner',
      up: letter === letter.toUpperCase(),
      isLeader,
    });
    isLeader = false;
  }
  return members;
};

const arbitraryMembers = fc
  .array(fc.record({ role: fc.constantFrom('voter' as const, 'learner' as const), up: fc.boolean() }), { maxLength: 9 })
  .map((members) =>
    members.map((member, n): QuorumMember => ({ ...member, id: `a${n}`, name: `n${n}`, isLeader: false })),
  );
const arbitraryVoters = fc
  .array(fc.boolean(), { minLength: 1, maxLength: 7 })
  .map((ups) => ups.map((up, n): QuorumMember => ({ id: `a${n}`, name: `n${n}`, role: 'voter', up, isLeader: false })));

describe('reportQuorum', () => {
  it.each([
    ['', 'cannot write: the list of voters is unknown'],
    ['L', 'cannot write: the list of voters is unknown'],
    ['*V', 'one voter: no redundancy, does not survive a failure'],
    ['v', 'cannot write: 1 of 1 voters are down'],
    ['*VV', 'does not survive another failure'],
    ['*VVV', 'survives 1 more failure'],
    ['*VVv', 'does not survive another failure'],
    ['Vvv', 'cannot write: 2 of 3 voters are down'],
    ['*VVVV', 'survives 1 more failure'],
    ['*VVVVV', 'survives 2 more failures'],
    ['*VVVVv', 'survives 1 more failure'],
    ['*VL', 'one voter: no redundancy, does not survive a failure'],
  ])('summarizes %j as: %s', (layout, summary) => {
    expect(reportQuorum(cluster(layout)).summary).toBe(summary);
  });

  it('requires a majority and tolerates the failure of the rest, for any number of voters', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 99 }), (voters) => {
        const report = reportQuorum(cluster('V'.repeat(voters)));
        expect(report.needed * 2).toBeGreaterThan(voters);
        expect((report.needed - 1) * 2).toBeLessThanOrEqual(voters);
        expect(report.toleranceNominal).toBe(Math.floor((voters - 1) / 2));
        expect(report.toleranceNow).toBe(report.toleranceNominal);
      }),
    );
  });

  it('ignores learners', async () => {
    await fc.assert(
      fc.property(arbitraryMembers, (members) => {
        expect(reportQuorum(members)).toEqual(reportQuorum(members.filter((member) => member.role === 'voter')));
      }),
    );
  });

  it('never improves when a member fails', async () => {
    await fc.assert(
      fc.property(arbitraryMembers, (members) => {
        const before = reportQuorum(members);
        for (const member of members) {
          const after = reportQuorum(members.map((other) => (other === member ? { ...other, up: false } : other)));
          expect(after.toleranceNow).toBeLessThanOrEqual(before.toleranceNow);
          expect(Number(after.hasQuorum)).toBeLessThanOrEqual(Number(before.hasQuorum));
        }
      }),
    );
  });

  it('matches a brute-force search of all failures, for up to seven voters', async () => {
    await fc.assert(
      fc.property(arbitraryVoters, (members) => {
        expect(reportQuorum(members).toleranceNow).toBe(bruteForceTolerance(members));
      }),
    );
  });
});

/** Computes the failure tolerance by testing every subset of the running voters. */
const bruteForceTolerance = (members: readonly QuorumMember[]): number => {
  const up = members.filter((member) => member.up).length;
  const alwaysHasQuorum = new Map<number, boolean>();
  for (let subset = 0; subset < 2 ** up; subset += 1) {
    const failed = subset.toString(2).split('1').length - 1;
    const hasQuorum = (up - failed) * 2 > members.length;
    alwaysHasQuorum.set(failed, (alwaysHasQuorum.get(failed) ?? true) && hasQuorum);
  }
  let tolerance = 0;
  while (alwaysHasQuorum.get(tolerance + 1)) tolerance += 1;
  return tolerance;
};

describe('previewRemoval', () => {
  it.each([
    ['a learner of a healthy cluster', '*VL', 'a1', 'safe', /learner and does not vote/],
    ['a dangling learner that is down', '*VVVl', 'a3', 'safe', /learner/],
    ['a learner while there is no quorum', 'VvL', 'a2', 'refused', /cannot be changed without quorum/],
    ['the last voter', '*VL', 'a0', 'refused', /last voter/],
    ['one of two voters', '*VV', 'a1', 'unsafe', /Only one voter would remain/],
    ['one of three healthy voters', '*VVV', 'a2', 'unsafe', /tolerates 1 failure, and would tolerate none/],
    [
      'the failed voter out of three',
      '*VVv',
      'a2',
      'safe',
      /is down, so removing it does not reduce the number of working hosts/,
    ],
    [
      'a running voter out of three, with one down',
      '*VVv',
      'a1',
      'unsafe',
      /Quorum would be lost: 2 of the remaining 2 voters would be required, and only 1 is up/,
    ],
    ['the failed voter out of two', '*Vv', 'a1', 'refused', /without quorum \(1 of 2 voters are down\)/],
    ['one of four healthy voters', '*VVVV', 'a3', 'safe', /voters changes from 4 to 3/],
    ['the failed voter out of four', '*VVVv', 'a3', 'safe', /Failure tolerance increases from 0 to 1/],
    ['one of five healthy voters', '*VVVVV', 'a4', 'safe', /4 voters tolerate no more failures than 3/],
    [
      'a running voter out of five, with one down',
      '*VVVVv',
      'a1',
      'unsafe',
      /tolerates 1 failure, and would tolerate none/,
    ],
    ['the leader of five', '*VVVVV', 'a0', 'safe', /leadership is first transferred to another voter/],
    ['a voter that may mount a pool', '*VVVVV', 'a1', 'safe', /revoke its access on the file server/],
    ['any voter without quorum', 'Vvv', 'a0', 'refused', /Restore quorum first/],
  ] as const)('evaluates the removal of %s', (_title, layout, id, verdict, text) => {
    const preview = previewRemoval(cluster(layout), id);
    expect(preview.verdict).toBe(verdict);
    expect(preview.consequences.join('\n')).toMatch(text);
  });

  it('throws MEMBER_NOT_FOUND for an unknown ID', () => {
    expect(() => previewRemoval(cluster('*V'), 'ff')).toThrow(expect.objectContaining({ code: 'MEMBER_NOT_FOUND' }));
  });

  it('never reports a removal as safe if it loses quorum, loses all tolerance or leaves one voter', async () => {
    await fc.assert(
      fc.property(arbitraryMembers, (members) => {
        for (const { id, role } of members) {
          const { before, after, verdict } = previewRemoval(members, id);
          if (verdict !== 'safe') continue;
          expect(after.hasQuorum).toBe(true);
          if (role === 'learner') expect(after).toEqual(before);
          if (role === 'voter') expect(after.voters).toBeGreaterThan(1);
          if (before.toleranceNow > 0) expect(after.toleranceNow).toBeGreaterThan(0);
        }
      }),
    );
  });

  it('never reduces the current tolerance when the removed voter is down', async () => {
    await fc.assert(
      fc.property(arbitraryMembers, (members) => {
        for (const member of members.filter(({ role, up }) => role === 'voter' && !up)) {
          const { before, after, verdict } = previewRemoval(members, member.id);
          if (verdict === 'refused') continue;
          expect(after.toleranceNow).toBeGreaterThanOrEqual(before.toleranceNow);
        }
      }),
    );
  });
});

describe('previewPromotion', () => {
  it('counts the vote of a learner that is up', () => {
    expect(previewPromotion(cluster('*VVL'), 'a2')).toMatchObject({
      before: { voters: 2, toleranceNow: 0 },
      after: { voters: 3, toleranceNow: 1 },
    });
  });

  it('reports a loss of quorum when the promoted learner is down', () => {
    expect(previewPromotion(cluster('*Vl'), 'a1')).toMatchObject({
      before: { hasQuorum: true },
      after: { voters: 2, hasQuorum: false },
    });
  });

  it('throws MEMBER_NOT_FOUND for an unknown ID', () => {
    expect(() => previewPromotion(cluster('*V'), 'zz')).toThrow(expect.objectContaining({ code: 'MEMBER_NOT_FOUND' }));
  });
});
