import { describe, expect, it } from 'vitest';
import { buildHealthCheck } from '../health/catalog';
import { evaluateShutdownSafety, type Fitness, type SafetyView } from '../health/safety';
import {
  COOL_DOWN_MS,
  type LeaderView,
  PREFERRED_STEADY_MS,
  planLeadershipTransfer,
  SLOW_REMEMBERED_MS,
} from './auto-leadership-transfer';
import { getMemberDuties, NO_DUTIES, withLeadership, withMaintenance } from './duties';
import { type Leadership, type Member, MemberSchema } from './member';

const NOW = 1_000_000_000;
const UNKNOWN = {
  replicaUrl: null,
  publicUrl: null,
  etcdVersion: null,
  quorateVersion: null,
  raftAppliedIndex: null,
  dbSizeBytes: null,
  lastContactAt: null,
  rttMs: null,
  join: null,
};
const MAINTENANCE = { until: 'later', reason: '', by: 'ada' };

/** Builds a cluster with one member per argument, named n0, n1 and so on. n0 is the leader. */
const cluster = (...overridesByMember: Partial<Member>[]): Member[] =>
  overridesByMember.map((overrides, index) =>
    MemberSchema.parse({
      ...UNKNOWN,
      id: String(index),
      name: `n${index}`,
      peerUrls: [],
      role: 'voter',
      phase: 'ready',
      lagEntries: 0,
      isLeader: index === 0,
      isSelf: index === 0,
      ...overrides,
    }),
  );

describe('member settings', () => {
  const applySettings = (count: number, ...settings: readonly (readonly [string, Leadership])[]) =>
    settings.reduce(
      (duties, [name, leadership]) =>
        withLeadership(duties, { name, leadership, members: cluster(...Array(count).fill({})) }),
      NO_DUTIES,
    );

  it('allow one preferred leader, which cannot be a witness', () => {
    expect(applySettings(3, ['n0', 'preferred'], ['n1', 'never'], ['n1', 'preferred'])).toMatchObject({
      preferred: 'n1',
      witnesses: [],
    });
    expect(applySettings(3, ['n0', 'preferred'], ['n0', 'never'])).toMatchObject({
      preferred: null,
      witnesses: ['n0'],
    });
  });

  it.each([
    [1, 0],
    [2, 1],
    [3, 1],
    [5, 2],
  ])('limit a cluster of %i voters to %i witnesses, even if the member list is stale', (voters, maxWitnesses) => {
    const witnesses = (count: number) => Array.from({ length: count }, (_, index) => [`n${index}`, 'never'] as const);
    expect(applySettings(voters, ...witnesses(maxWitnesses)).witnesses).toHaveLength(maxWitnesses);
    expect(() => applySettings(voters, ...witnesses(maxWitnesses + 1))).toThrow(/cannot be a witness/);
  });

  it('end maintenance mode when it expires', () => {
    const duties = withMaintenance(NO_DUTIES, 'n1', { untilMs: NOW, reason: 'disk', by: 'ada' });
    expect([NOW - 1, NOW].map((nowMs) => getMemberDuties(duties, 'n1', nowMs).maintenance?.reason)).toEqual([
      'disk',
      undefined,
    ]);
  });
});

describe('planLeadershipTransfer', () => {
  const FAST = { fsyncMs: 0.4, responseMs: 3 };
  const SLOW = { fsyncMs: 201, responseMs: 3 };
  const plan = (members: Member[], overrides: Partial<LeaderView> = {}) => {
    const [self] = members;
    if (self === undefined) throw new Error('expected at least one member');
    return planLeadershipTransfer({
      nowMs: NOW,
      self,
      members,
      duties: NO_DUTIES,
      preferredSteadyMs: PREFERRED_STEADY_MS,
      poorlyLinked: [],
      localLatencies: [],
      peerLatencies: new Map(),
      ...overrides,
    });
  };
  const slow = {
    localLatencies: [SLOW, SLOW, SLOW],
    peerLatencies: new Map([
      ['1', FAST],
      ['2', FAST],
    ]),
  };
  const wasSlow = (name: string, agoMs: number) => ({ duties: { slow: [{ name, atMs: NOW - agoMs }] } });

  it.each<[string, Partial<Member>[], Partial<LeaderView>, string]>([
    ['is a witness', [{ leadership: 'never' }, {}, {}], {}, 'n0 is a witness'],
    [
      'is a witness and the only other reachable voter is in maintenance mode',
      [{ leadership: 'never' }, { maintenance: MAINTENANCE }, { phase: 'unreachable' }],
      {},
      'n0 is a witness',
    ],
    [
      'is preferred but in maintenance mode',
      [{ leadership: 'preferred', maintenance: MAINTENANCE }, {}, {}],
      {},
      'n0 is in maintenance mode',
    ],
    [
      'has a faulty link',
      [{ leadership: 'preferred' }, {}, {}],
      { poorlyLinked: ['n0', 'n1'] },
      'n0 has a faulty network link',
    ],
    ['is not the preferred leader', [{}, {}, { leadership: 'preferred' }], {}, 'n2 is the preferred leader'],
    [
      'has a slow disk',
      [{ leadership: 'preferred' }, { leadership: 'never' }, {}],
      slow,
      'n0 is slow: fsync latency 201 ms and etcd latency 3.0 ms, compared with 0.4 ms and 3.0 ms on n2',
    ],
    [
      'responds slowly',
      [{}, {}, {}],
      { ...slow, localLatencies: Array(3).fill({ fsyncMs: 1, responseMs: 150 }) },
      'n0 is slow: fsync latency 1.0 ms and etcd latency 150 ms, compared with 0.4 ms and 3.0 ms on n1',
    ],
    [
      'is slow after the cool-down',
      [{}, {}, {}],
      { ...slow, ...wasSlow('n1', COOL_DOWN_MS) },
      'n0 is slow: fsync latency 201 ms and etcd latency 3.0 ms, compared with 0.4 ms and 3.0 ms on n2',
    ],
  ])('transfers leadership when the leader %s', (_title, members, overrides, reason) => {
    expect(plan(cluster(...members), overrides)?.reason).toBe(reason);
  });

  it.each<[string, Partial<Member>[], Partial<LeaderView>]>([
    ['no member has special settings', [{}, {}, {}], {}],
    ['the preferred leader has a faulty link', [{}, {}, { leadership: 'preferred' }], { poorlyLinked: ['n1', 'n2'] }],
    ['only a witness reaches both ends of a link', [{}, {}, { leadership: 'never' }], { poorlyLinked: ['n0', 'n1'] }],
    ['all links are faulty', [{}, {}, {}], { poorlyLinked: ['n0', 'n1', 'n2'] }],
    [
      'the leader is in maintenance mode and only a witness is reachable',
      [{ maintenance: MAINTENANCE }, { leadership: 'never' }, { phase: 'unreachable' }],
      {},
    ],
    [
      'all members are in maintenance mode',
      [{ maintenance: MAINTENANCE }, { maintenance: MAINTENANCE }, { maintenance: MAINTENANCE }],
      {},
    ],
    [
      'the preferred leader has only just recovered',
      [{}, { leadership: 'preferred' }, {}],
      { preferredSteadyMs: PREFERRED_STEADY_MS - 1 },
    ],
    [
      'the preferred leader is in maintenance mode',
      [{}, { leadership: 'preferred', maintenance: MAINTENANCE }, {}],
      {},
    ],
    [
      'the preferred leader was recently slow',
      [{}, { leadership: 'preferred' }, {}],
      wasSlow('n1', SLOW_REMEMBERED_MS - 1),
    ],
    ['the leader was slow in only two samples', [{}, {}, {}], { ...slow, localLatencies: [SLOW, SLOW] }],
    [
      'the other voters are not much faster',
      [{}, {}, {}],
      { ...slow, peerLatencies: new Map([['1', { fsyncMs: 60, responseMs: 3 }]]) },
    ],
    ['another leader was slow a moment ago', [{}, {}, {}], { ...slow, ...wasSlow('n1', COOL_DOWN_MS - 1) }],
  ])('keeps the leader when %s', (_title, members, overrides) => {
    expect(plan(cluster(...members), overrides)).toBeNull();
  });
});

describe('evaluateShutdownSafety', () => {
  const evaluate = (fitnessOverrides: readonly (Partial<Fitness> | null)[], overrides: Partial<SafetyView> = {}) => {
    const members = cluster(...fitnessOverrides.map(() => ({})));
    const healthy = { isServing: true, raftAppliedIndex: '10', fsyncMs: 1, responseMs: 1 };
    const fitness = new Map(
      fitnessOverrides.flatMap((override, index) =>
        override === null ? [] : [[String(index), { memberId: String(index), ...healthy, ...override }] as const],
      ),
    );
    return evaluateShutdownSafety(
      { members, conditions: [], committedIndex: 10n, fitness, ...overrides },
      members[0] ?? null,
    );
  };
  const NO_QUORUM_REASON = 'Without n0, 1 of 3 voters would be available, but quorum requires 2.';

  it('is safe if an up-to-date majority remains, even if the member is already down', () => {
    expect(evaluate([{}, {}, { raftAppliedIndex: '11' }])).toMatchObject({
      isSafe: true,
      before: { toleranceNow: 1 },
      after: { toleranceNow: 0 },
    });
    expect([evaluate([null, {}, {}]).isSafe, evaluate([{}, {}, {}, {}, null]).isSafe]).toEqual([true, true]);
  });

  it.each<[string, Partial<Fitness> | null]>([
    ['n2 is unreachable.', null],
    ['n2 is 1 log entry behind the leader.', { raftAppliedIndex: '9' }],
    ['n2 is starting or stopping.', { isServing: false }],
  ])('is unsafe when %s', (reason, third) => {
    expect(evaluate([{}, {}, third])).toMatchObject({ isSafe: false, reasons: [NO_QUORUM_REASON, reason] });
  });

  it('is unsafe with two voters, without a leader, or during an upgrade', () => {
    const conditions = [buildHealthCheck('UPGRADE_RUNNING')];
    expect(
      [
        evaluate([{}, {}]),
        evaluate([{}, {}, {}], { committedIndex: null }),
        evaluate([{}, {}, {}], { conditions }),
      ].map(({ isSafe }) => isSafe),
    ).toEqual([false, false, false]);
  });
});
