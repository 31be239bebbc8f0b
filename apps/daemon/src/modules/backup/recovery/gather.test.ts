import { describe, expect, it } from 'vitest';
import { listMembers, planFrom, refuseBlocked, whoStandsAside } from './gather';
import { makeGathered, makeOther, makeReport, makeRunning } from './testing/made-up-survivors';

describe('what a survivor sees of the others', () => {
  it('lists every member, itself first, without the addresses that only replicas use', () => {
    const { members } = listMembers(makeGathered([makeRunning('n2')]));
    expect(members.map(({ name, isSelf, report }) => [name, isSelf, report?.lastIndex ?? null])).toEqual([
      ['n1', true, '100'],
      ['n2', false, '100'],
      ['n3', false, null],
      ['n4', false, null],
      ['n5', false, null],
    ]);
    expect(members[1]).not.toHaveProperty('replicaUrl');
  });

  it.each([
    ['runs and agrees', makeRunning('n2'), ['n2']],
    ['sees a quorum', makeRunning('n2', { refusal: 'there is a quorum' }), []],
    ['only answers at a port', makeOther('n2', { answersAt: ['https://n2:2380'] }), []],
    ['is of another generation', makeRunning('n2', { report: makeReport('n2', { generation: 2 }), generation: 2 }), []],
    ['is of another cluster', makeRunning('n2', { report: makeReport('n2', { clusterId: 'f'.repeat(16) }) }), []],
  ])('takes one that %s', (_title, other, aside) => {
    expect(whoStandsAside(makeGathered([other])).map(({ name }) => name)).toEqual(aside);
  });
});

describe('the plan of a survivor that runs', () => {
  it('has nobody in its way when all others are gone', () => {
    expect(planFrom(makeGathered())).toMatchObject({
      blockers: [],
      replicasToStop: [],
      missing: ['n2', 'n3', 'n4', 'n5'],
      confirmation: 'n1-g2',
    });
  });

  it('counts those who stand aside as survivors, not as somebody in the way', () => {
    const plan = planFrom(makeGathered([makeRunning('n2')]));
    expect(plan).toMatchObject({ blockers: [], replicasToStop: ['n2'], missing: ['n3', 'n4', 'n5'] });
    expect(plan.survivors.map(({ memberName }) => memberName)).toEqual(['n1', 'n2']);
  });

  it('is held back by one that answers and does not stand aside', () => {
    const { blockers } = planFrom(makeGathered([makeRunning('n2', { refusal: 'there is a quorum' })]));
    expect(blockers).toEqual([
      expect.objectContaining({ text: expect.stringContaining('n2 is still responding at'), canAccept: false }),
    ]);
  });

  it('says that another one has the newer log, also when that one would stand aside', () => {
    const { blockers, freshest } = planFrom(
      makeGathered([makeRunning('n2', { report: makeReport('n2', { lastIndex: '140' }) })]),
    );
    expect(freshest).toBe('n2');
    expect(blockers).toEqual([
      expect.objectContaining({ text: expect.stringContaining('n2 has a more recent Raft log'), canAccept: true }),
    ]);
  });
});

describe('who wants to apply it', () => {
  const newer = planFrom(makeGathered([makeRunning('n2', { report: makeReport('n2', { lastIndex: '140' }) })]));

  it('types the word of this very plan', () => {
    const plan = planFrom(makeGathered());
    refuseBlocked(plan, { confirm: ' n1-g2 ', acceptLoss: false });
    expect(() => refuseBlocked(plan, { confirm: 'n1-g3', acceptLoss: false })).toThrow(
      expect.objectContaining({ code: 'CONFIRMATION_REQUIRED', hint: expect.stringContaining('"n1-g2"') }),
    );
    expect(() => refuseBlocked(plan, { confirm: '', acceptLoss: false })).toThrow(
      expect.objectContaining({ message: 'this operation requires confirmation' }),
    );
  });

  it('accepts what would be lost, or is told how', () => {
    refuseBlocked(newer, { confirm: 'n1-g2', acceptLoss: true });
    expect(() => refuseBlocked(newer, { confirm: 'n1-g2', acceptLoss: false })).toThrow(
      expect.objectContaining({ code: 'RECOVERY_REFUSED', hint: expect.stringContaining('acceptLoss') }),
    );
  });

  it('cannot accept that somebody answers', () => {
    const plan = planFrom(makeGathered([makeOther('n2', { answersAt: ['https://n2:2380'] })]));
    expect(() => refuseBlocked(plan, { confirm: 'n1-g2', acceptLoss: true })).toThrow(
      expect.objectContaining({ code: 'RECOVERY_REFUSED', message: expect.stringContaining('n2 is still responding') }),
    );
  });
});
