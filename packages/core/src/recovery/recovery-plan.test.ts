import { describe, expect, it } from 'vitest';
import { type OtherMember, planRecovery } from './recovery-plan';
import { compareLogs, type SurvivorReport, SurvivorReportSchema } from './survivor-report';

const MEMBERS = [1, 2, 3].map((n) => ({ id: `${n}a`, name: `n${n}`, role: 'voter' as const }));
const report = (name: string, part: Partial<SurvivorReport> = {}): SurvivorReport =>
  SurvivorReportSchema.parse({
    v: 1,
    clusterId: '0123456789abcdef',
    generation: 1,
    memberName: name,
    memberId: `${name.slice(1)}a`,
    raftTerm: '4',
    lastTerm: '4',
    lastIndex: '100',
    commitIndex: '99',
    lastWriteAtMs: Date.UTC(2026, 10, 21, 3),
    takenAtMs: 1,
    hasCaKey: true,
    members: MEMBERS,
    ...part,
  });
const silent = (n: number): OtherMember => ({ id: `${n}a`, name: `n${n}`, answersAt: [], generation: null });
const plan = (
  own: SurvivorReport,
  reports: readonly SurvivorReport[] = [],
  others: readonly OtherMember[] = [silent(2), silent(3)],
) => planRecovery({ own, reports, others, usedGeneration: 0 });

describe('whose log is newer', () => {
  it.each([
    [
      'a later term goes before a larger index',
      { lastTerm: '5', lastIndex: '1' },
      { lastTerm: '4', lastIndex: '900' },
      1,
    ],
    [
      'within a term the index decides, as a number',
      { lastTerm: '4', lastIndex: '9' },
      { lastTerm: '4', lastIndex: '10' },
      -1,
    ],
    ['the same log is the same', { lastTerm: '4', lastIndex: '10' }, { lastTerm: '4', lastIndex: '10' }, 0],
  ])('%s', (_title, one, other, sign) => {
    expect(compareLogs(one, other)).toBe(sign);
  });
});

describe('a plan to go on alone', () => {
  it('with both others gone: raises the generation, says what may be lost, holds nothing back', () => {
    expect(plan(report('n1'))).toMatchObject({
      fromGeneration: 1,
      toGeneration: 2,
      freshest: 'n1',
      missing: ['n2', 'n3'],
      losses: [expect.stringContaining('acknowledged only by n2 and n3 after 2026-11-21 03:00:00 UTC')],
      blockers: [],
      confirmation: 'n1-g2',
    });
  });

  it('of five with one report more loses what the three others had alone, and with two more would have a quorum', () => {
    const members = [1, 2, 3, 4, 5].map((n) => ({ id: `${n}a`, name: `n${n}`, role: 'voter' as const }));
    const own = report('n1', { members });
    expect(plan(own, [report('n2')])).toMatchObject({ missing: ['n3', 'n4', 'n5'], blockers: [] });
    const three = plan(own, [report('n2'), report('n3')]);
    expect(three.losses).toEqual([]);
    expect(three.blockers).toEqual([
      expect.objectContaining({
        text: 'n1, n2, n3 still have their data, which is enough for a quorum of the 5 voters',
        canAccept: true,
      }),
    ]);
  });

  it('of one that others are ahead of names who is, and by how much', () => {
    const { blockers, losses, freshest, survivors } = plan(report('n1'), [report('n2', { lastIndex: '140' })]);
    expect(freshest).toBe('n2');
    expect(losses[0]).toBe('up to 40 log entries stored on n2 but not on n1');
    expect(blockers.map(({ fix }) => fix)).toContain('Run the recovery on n2 instead.');
    expect(survivors.map(({ memberName, entriesBehind }) => [memberName, entriesBehind])).toEqual([
      ['n2', '0'],
      ['n1', '40'],
    ]);
  });

  it('takes the newest of two reports of a member, and its own word over a report of itself', () => {
    const { survivors } = plan(report('n1'), [
      report('n2', { lastIndex: '90', takenAtMs: 5 }),
      report('n2', { lastIndex: '80', takenAtMs: 2 }),
      report('n1', { lastIndex: '7' }),
    ]);
    expect(survivors.map(({ memberName, lastIndex }) => [memberName, lastIndex])).toEqual([
      ['n1', '100'],
      ['n2', '90'],
    ]);
  });

  it.each([
    [
      'somebody who still answers',
      report('n1'),
      [],
      { ...silent(2), answersAt: ['https://n2:2380'] },
      /n2 is still responding at/,
    ],
    [
      'a cluster that went on without this host',
      report('n1'),
      [],
      { ...silent(2), generation: 2, answersAt: ['https://n2:8443'] },
      /is at generation 2/,
    ],
    [
      'a report of another cluster',
      report('n1'),
      [report('n9', { clusterId: 'f'.repeat(16) })],
      silent(2),
      /belongs to a different cluster/,
    ],
    ['a report of a later generation', report('n1'), [report('n2', { generation: 2 })], silent(2), /for generation 2/],
    [
      'a report of an earlier generation',
      report('n1', { generation: 3 }),
      [report('n2', { generation: 2 })],
      silent(2),
      /for generation 2, but this host is at generation 3/,
    ],
    ['a host without the CA key', report('n1', { hasCaKey: false }), [], silent(2), /cluster CA key/],
    [
      'a learner',
      report('n1', { members: MEMBERS.map((one) => ({ ...one, role: one.name === 'n1' ? 'learner' : 'voter' })) }),
      [],
      silent(2),
      /is a learner/,
    ],
  ] as const)('is held back by %s, whatever is accepted', (_title, own, reports, other, text) => {
    const { blockers } = plan(own, reports, [other, silent(3)]);
    expect(blockers).toContainEqual(expect.objectContaining({ text: expect.stringMatching(text), canAccept: false }));
  });

  it('without knowing the others is held back until that is accepted', () => {
    expect(plan(report('n1', { members: [] }), [], []).blockers).toMatchObject([
      { text: expect.stringContaining('members.json'), canAccept: true },
    ]);
  });

  it('never gives a generation out twice, not even one that was taken back', () => {
    const again = planRecovery({ own: report('n1'), reports: [], others: [], usedGeneration: 4 });
    expect(again).toMatchObject({ fromGeneration: 1, toGeneration: 5, confirmation: 'n1-g5' });
  });

  it('of a cluster of one has nobody to compare with', () => {
    expect(plan(report('n1', { members: MEMBERS.slice(0, 1) }), [], [])).toMatchObject({
      missing: [],
      losses: [],
      blockers: [],
    });
  });
});
