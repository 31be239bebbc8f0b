import { describe, expect, it } from 'vitest';
import { type OtherMember, planRecovery } from './recovery-plan';
import { compareLogs, type SurvivorReport, SurvivorReportSchema } from './survivor-report';

const MEMBERS = [1, 2, 3].map((n) => ({ id: `${n}a`, name: `n${n}`, role: 'voter' as const }));
const report = (name: string, overrides: Partial<SurvivorReport> = {}): SurvivorReport =>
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
    ...overrides,
  });
const unreachable = (n: number): OtherMember => ({
  id: `${n}a`,
  name: `n${n}`,
  reachableAddresses: [],
  generation: null,
});
const plan = (
  local: SurvivorReport,
  reports: readonly SurvivorReport[] = [],
  others: readonly OtherMember[] = [unreachable(2), unreachable(3)],
) => planRecovery({ local, reports, others, usedGeneration: 0 });

describe('compareLogs', () => {
  it.each([
    [
      'ranks a later term above a higher index',
      { lastTerm: '5', lastIndex: '1' },
      { lastTerm: '4', lastIndex: '900' },
      1,
    ],
    [
      'compares indexes numerically within a term',
      { lastTerm: '4', lastIndex: '9' },
      { lastTerm: '4', lastIndex: '10' },
      -1,
    ],
    ['returns zero for equal logs', { lastTerm: '4', lastIndex: '10' }, { lastTerm: '4', lastIndex: '10' }, 0],
  ])('%s', (_title, entry, other, sign) => {
    expect(compareLogs(entry, other)).toBe(sign);
  });
});

describe('planRecovery', () => {
  it('increments the generation and lists possible losses when both other voters are gone', () => {
    expect(plan(report('n1'))).toMatchObject({
      fromGeneration: 1,
      toGeneration: 2,
      mostRecent: 'n1',
      missing: ['n2', 'n3'],
      losses: [expect.stringContaining('acknowledged only by n2 and n3 after 2026-11-21 03:00:00 UTC')],
      blockers: [],
      confirmation: 'n1-g2',
    });
  });

  it('treats two of five voters as a minority, and blocks the recovery when three still have data', () => {
    const members = [1, 2, 3, 4, 5].map((n) => ({ id: `${n}a`, name: `n${n}`, role: 'voter' as const }));
    const local = report('n1', { members });
    expect(plan(local, [report('n2')])).toMatchObject({ missing: ['n3', 'n4', 'n5'], blockers: [] });
    const three = plan(local, [report('n2'), report('n3')]);
    expect(three.losses).toEqual([]);
    expect(three.blockers).toEqual([
      expect.objectContaining({
        detail: 'n1, n2, n3 still have their data, which is enough for a quorum of the 5 voters',
        verdict: 'warn',
      }),
    ]);
  });

  it('names a survivor with a newer log, and how far ahead it is', () => {
    const { blockers, losses, mostRecent, survivors } = plan(report('n1'), [report('n2', { lastIndex: '140' })]);
    expect(mostRecent).toBe('n2');
    expect(losses[0]).toBe('up to 40 log entries stored on n2 but not on n1');
    expect(blockers.map(({ fix }) => fix)).toContain('Run the recovery on n2 instead.');
    expect(survivors.map(({ memberName, entriesBehind }) => [memberName, entriesBehind])).toEqual([
      ['n2', '0'],
      ['n1', '40'],
    ]);
  });

  it('uses the latest report of each member, and the local state for this host', () => {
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
      'a member that still responds',
      report('n1'),
      [],
      { ...unreachable(2), reachableAddresses: ['https://n2:2380'] },
      /n2 is still responding at/,
    ],
    [
      'a cluster that was recovered without this host',
      report('n1'),
      [],
      { ...unreachable(2), generation: 2, reachableAddresses: ['https://n2:8443'] },
      /is at generation 2/,
    ],
    [
      'a report of another cluster',
      report('n1'),
      [report('n9', { clusterId: 'f'.repeat(16) })],
      unreachable(2),
      /belongs to a different cluster/,
    ],
    [
      'a report of a later generation',
      report('n1'),
      [report('n2', { generation: 2 })],
      unreachable(2),
      /for generation 2/,
    ],
    [
      'a report of an earlier generation',
      report('n1', { generation: 3 }),
      [report('n2', { generation: 2 })],
      unreachable(2),
      /for generation 2, but this host is at generation 3/,
    ],
    ['a host without the CA key', report('n1', { hasCaKey: false }), [], unreachable(2), /cluster CA key/],
    [
      'a learner',
      report('n1', {
        members: MEMBERS.map((entry) => ({ ...entry, role: entry.name === 'n1' ? 'learner' : 'voter' })),
      }),
      [],
      unreachable(2),
      /is a learner/,
    ],
  ] as const)('is blocked by %s, even if data loss is accepted', (_title, local, reports, other, text) => {
    const { blockers } = plan(local, reports, [other, unreachable(3)]);
    expect(blockers).toContainEqual(expect.objectContaining({ detail: expect.stringMatching(text), verdict: 'fail' }));
  });

  it('is blocked without a member list, unless data loss is accepted', () => {
    expect(plan(report('n1', { members: [] }), [], []).blockers).toMatchObject([
      { detail: expect.stringContaining('members.json'), verdict: 'warn' },
    ]);
  });

  it('never reuses a generation, even one whose recovery was aborted', () => {
    const again = planRecovery({ local: report('n1'), reports: [], others: [], usedGeneration: 4 });
    expect(again).toMatchObject({ fromGeneration: 1, toGeneration: 5, confirmation: 'n1-g5' });
  });

  it('has no losses or blockers for a single-member cluster', () => {
    expect(plan(report('n1', { members: MEMBERS.slice(0, 1) }), [], [])).toMatchObject({
      missing: [],
      losses: [],
      blockers: [],
    });
  });
});
