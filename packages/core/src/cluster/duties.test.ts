import { describe, expect, it } from 'vitest';
import { buildCondition } from '../health/catalogue';
import { exampleFacts } from '../health/example-facts';
import { dutiesOf, NO_DUTIES, withLeadership, withMaintenance } from './duties';
import { type Leadership, type Member, MemberSchema } from './member';
import { type Fitness, judgeSafety, type SafetyView } from './safety';
import {
  COOL_DOWN_MS,
  type LeaderView,
  PREFERRED_STEADY_MS,
  planHandOver,
  SLOW_REMEMBERED_MS,
} from './steer-leadership';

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
const MARK = { until: 'later', reason: '', by: 'ada' };

/** n0 leads. */
const cluster = (...parts: Partial<Member>[]): Member[] =>
  parts.map((part, at) =>
    MemberSchema.parse({
      ...UNKNOWN,
      id: String(at),
      name: `n${at}`,
      peerUrls: [],
      role: 'voter',
      phase: 'ready',
      lagEntries: 0,
      isLeader: at === 0,
      isSelf: at === 0,
      ...part,
    }),
  );

describe('duties', () => {
  const set = (count: number, ...wishes: readonly (readonly [string, Leadership])[]) =>
    wishes.reduce(
      (duties, [name, leadership]) =>
        withLeadership(duties, { name, leadership, members: cluster(...Array(count).fill({})) }),
      NO_DUTIES,
    );

  it('know one preferred leader, who is no witness', () => {
    expect(set(3, ['n0', 'preferred'], ['n1', 'never'], ['n1', 'preferred'])).toMatchObject({
      preferred: 'n1',
      witnesses: [],
    });
    expect(set(3, ['n0', 'preferred'], ['n0', 'never'])).toMatchObject({ preferred: null, witnesses: ['n0'] });
  });

  it.each([
    [1, 0],
    [2, 1],
    [3, 1],
    [5, 2],
  ])('allow among %i voters %i witnesses, whatever the picture still shows', (voters, most) => {
    const witnesses = (count: number) => Array.from({ length: count }, (_, at) => [`n${at}`, 'never'] as const);
    expect(set(voters, ...witnesses(most)).witnesses).toHaveLength(most);
    expect(() => set(voters, ...witnesses(most + 1))).toThrow(/cannot be a witness/);
  });

  it('end maintenance by its time alone', () => {
    const duties = withMaintenance(NO_DUTIES, 'n1', { untilMs: NOW, reason: 'disk', by: 'ada' });
    expect([NOW - 1, NOW].map((nowMs) => dutiesOf(duties, 'n1', nowMs).maintenance?.reason)).toEqual([
      'disk',
      undefined,
    ]);
  });
});

describe('a leader', () => {
  const QUICK = { fsyncMs: 0.4, answerMs: 3 };
  const SLOW = { fsyncMs: 201, answerMs: 3 };
  const plan = (members: Member[], part: Partial<LeaderView> = {}) => {
    const [self] = members;
    if (self === undefined) throw new Error('a cluster has a member');
    return planHandOver({
      nowMs: NOW,
      self,
      members,
      duties: NO_DUTIES,
      preferredSteadyMs: PREFERRED_STEADY_MS,
      ownPaces: [],
      paces: new Map(),
      ...part,
    });
  };
  const slow = {
    ownPaces: [SLOW, SLOW, SLOW],
    paces: new Map([
      ['1', QUICK],
      ['2', QUICK],
    ]),
  };
  const wasSlow = (name: string, agoMs: number) => ({ duties: { slow: [{ name, atMs: NOW - agoMs }] } });

  it.each<[string, Partial<Member>[], Partial<LeaderView>, string]>([
    ['is a witness', [{ leadership: 'never' }, {}, {}], {}, 'n0 is a witness'],
    [
      'is a witness beside one under maintenance',
      [{ leadership: 'never' }, { maintenance: MARK }, { phase: 'unreachable' }],
      {},
      'n0 is a witness',
    ],
    [
      'is under maintenance, though preferred',
      [{ leadership: 'preferred', maintenance: MARK }, {}, {}],
      {},
      'n0 is in maintenance mode',
    ],
    ['is not the preferred one', [{}, {}, { leadership: 'preferred' }], {}, 'n2 is the preferred leader'],
    [
      'has a slow disk',
      [{ leadership: 'preferred' }, { leadership: 'never' }, {}],
      slow,
      'n0 is slow: fsync latency 201 ms and etcd latency 3.0 ms, compared with 0.4 ms and 3.0 ms on n2',
    ],
    [
      'answers slowly',
      [{}, {}, {}],
      { ...slow, ownPaces: Array(3).fill({ fsyncMs: 1, answerMs: 150 }) },
      'n0 is slow: fsync latency 1.0 ms and etcd latency 150 ms, compared with 0.4 ms and 3.0 ms on n1',
    ],
    [
      'is slow after the cool-down',
      [{}, {}, {}],
      { ...slow, ...wasSlow('n1', COOL_DOWN_MS) },
      'n0 is slow: fsync latency 201 ms and etcd latency 3.0 ms, compared with 0.4 ms and 3.0 ms on n2',
    ],
  ])('that %s hands over', (_what, members, part, reason) => {
    expect(plan(cluster(...members), part)?.reason).toBe(reason);
  });

  it.each<[string, Partial<Member>[], Partial<LeaderView>]>([
    ['nothing is asked of anybody', [{}, {}, {}], {}],
    [
      'it is under maintenance and only a witness is left',
      [{ maintenance: MARK }, { leadership: 'never' }, { phase: 'unreachable' }],
      {},
    ],
    ['all are under maintenance', [{ maintenance: MARK }, { maintenance: MARK }, { maintenance: MARK }], {}],
    [
      'the preferred one has only just come back',
      [{}, { leadership: 'preferred' }, {}],
      { preferredSteadyMs: PREFERRED_STEADY_MS - 1 },
    ],
    ['the preferred one is in maintenance mode', [{}, { leadership: 'preferred', maintenance: MARK }, {}], {}],
    ['the preferred one was slow', [{}, { leadership: 'preferred' }, {}], wasSlow('n1', SLOW_REMEMBERED_MS - 1)],
    ['it was slow twice only', [{}, {}, {}], { ...slow, ownPaces: [SLOW, SLOW] }],
    ['the others are hardly quicker', [{}, {}, {}], { ...slow, paces: new Map([['1', { fsyncMs: 60, answerMs: 3 }]]) }],
    ['another leader was slow a moment ago', [{}, {}, {}], { ...slow, ...wasSlow('n1', COOL_DOWN_MS - 1) }],
  ])('stays when %s', (_what, members, part) => {
    expect(plan(cluster(...members), part)).toBeNull();
  });
});

describe('going down', () => {
  const judge = (told: readonly (Partial<Fitness> | null)[], part: Partial<SafetyView> = {}) => {
    const members = cluster(...told.map(() => ({})));
    const fit = { isServing: true, raftAppliedIndex: '10', fsyncMs: 1, answerMs: 1 };
    const fitness = new Map(
      told.flatMap((one, at) =>
        one === null ? [] : [[String(at), { memberId: String(at), ...fit, ...one }] as const],
      ),
    );
    return judgeSafety({ members, conditions: [], committedIndex: 10n, fitness, ...part }, members[0] ?? null);
  };
  const LEFT = 'Without n0, 1 of 3 voters would be available, but quorum requires 2.';

  it('is safe while a majority is left that has everything, also for one that is down already', () => {
    expect(judge([{}, {}, { raftAppliedIndex: '11' }])).toMatchObject({
      isSafe: true,
      before: { toleranceNow: 1 },
      after: { toleranceNow: 0 },
    });
    expect([judge([null, {}, {}]).isSafe, judge([{}, {}, {}, {}, null]).isSafe]).toEqual([true, true]);
  });

  it.each<[string, Partial<Fitness> | null]>([
    ['n2 is unreachable.', null],
    ['n2 is 1 log entry behind the leader.', { raftAppliedIndex: '9' }],
    ['n2 is starting or stopping.', { isServing: false }],
  ])('is not safe while %s', (reason, third) => {
    expect(judge([{}, {}, third])).toMatchObject({ isSafe: false, reasons: [LEFT, reason] });
  });

  it('is not safe with two voters, without a leader, or during an upgrade', () => {
    const conditions = [buildCondition('UPGRADE_RUNNING', exampleFacts.UPGRADE_RUNNING)];
    expect(
      [judge([{}, {}]), judge([{}, {}, {}], { committedIndex: null }), judge([{}, {}, {}], { conditions })].map(
        ({ isSafe }) => isSafe,
      ),
    ).toEqual([false, false, false]);
  });
});
