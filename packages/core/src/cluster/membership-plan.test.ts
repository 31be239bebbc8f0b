import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  type MembershipPolicy,
  type MembershipView,
  type PlannedLearner,
  type PlannedMember,
  planMembership,
  planPromotion,
} from './membership-plan';

const NOW = 10_000_000;
const policy: MembershipPolicy = { maxLagEntries: 1000, evictAfterMs: 300_000 };
const JOIN = 'a'.repeat(32);

const voter = (id: string, up = true): PlannedMember => ({ id, name: `n-${id}`, role: 'voter', up });
const learnerMember = (id: string, up = true): PlannedMember => ({ id, name: `n-${id}`, role: 'learner', up });
const learner = (overrides: Partial<PlannedLearner> = {}): PlannedLearner => ({
  memberId: 'b',
  peerUrl: 'https://10.0.0.12:2380',
  joinId: JOIN,
  phase: 'catching-up',
  appliedIndex: 99_990n,
  appliedIndexIsLowerBound: false,
  addedAtMs: NOW - 30_000,
  progressedAtMs: NOW - 1000,
  ...overrides,
});
const view = (overrides: Partial<MembershipView> = {}): MembershipView => ({
  nowMs: NOW,
  hasLeader: true,
  leaderAppliedIndex: 100_000n,
  members: [voter('a'), learnerMember('b')],
  learners: [],
  orphanedJoins: [],
  ...overrides,
});

const cases: readonly {
  name: string;
  view: MembershipView;
  change: unknown;
  reasons?: readonly [kind: string, reason: RegExp][];
}[] = [
  { name: 'an ordinary cluster without learners', view: view({ members: [voter('a')] }), change: null, reasons: [] },
  {
    name: 'a learner within the lag limit',
    view: view({ learners: [learner()] }),
    change: { kind: 'promote', memberId: 'b', joinId: JOIN, lag: 10n },
    reasons: [['evict', /progress 1 s ago and will be evicted only after 300 s/]],
  },
  {
    name: 'a learner exactly at the lag limit',
    view: view({ learners: [learner({ appliedIndex: 99_000n })] }),
    change: { kind: 'promote', memberId: 'b', joinId: JOIN, lag: 1000n },
  },
  {
    name: 'a learner one entry over the lag limit, which etcd would accept',
    view: view({ learners: [learner({ appliedIndex: 98_999n })] }),
    change: null,
    reasons: [['promote', /1001 log entries behind the leader \(the limit is 1000\)/]],
  },
  {
    name: 'a learner whose index was read after the index of the leader',
    view: view({ learners: [learner({ appliedIndex: 100_007n })] }),
    change: { kind: 'promote', memberId: 'b', joinId: JOIN, lag: 0n },
  },
  {
    name: 'an unknown index on a short log',
    view: view({ leaderAppliedIndex: 10_000n, learners: [learner({ appliedIndex: null })] }),
    change: { kind: 'promote', memberId: 'b', joinId: JOIN, lag: null },
  },
  {
    name: 'an unknown index on a long log',
    view: view({ leaderAppliedIndex: 10_010n, learners: [learner({ appliedIndex: null })] }),
    change: null,
    reasons: [['promote', /unknown, and etcd's own check would allow a lag of 1001 log entries/]],
  },
  {
    name: 'an index whose lower bound is within the lag limit',
    view: view({ learners: [learner({ appliedIndex: 99_500n, appliedIndexIsLowerBound: true })] }),
    change: { kind: 'promote', memberId: 'b', joinId: JOIN, lag: 500n },
  },
  {
    name: 'an index whose lower bound is outside the lag limit, on a short log',
    view: view({
      leaderAppliedIndex: 9_000n,
      learners: [learner({ appliedIndex: 10n, appliedIndexIsLowerBound: true })],
    }),
    change: { kind: 'promote', memberId: 'b', joinId: JOIN, lag: null },
  },
  {
    name: 'a learner that had caught up and died',
    view: view({
      members: [voter('a'), learnerMember('b', false)],
      learners: [learner({ progressedAtMs: NOW - 20_000 })],
    }),
    change: null,
    reasons: [['promote', /unreachable/]],
  },
  {
    name: 'a learner that progressed just now and whose status has not been read yet',
    view: view({
      members: [voter('a'), learnerMember('b', false)],
      learners: [learner({ progressedAtMs: NOW - 2000 })],
    }),
    change: { kind: 'promote', memberId: 'b', joinId: JOIN, lag: 10n },
  },
  {
    name: 'no leader',
    view: view({
      hasLeader: false,
      learners: [learner()],
      orphanedJoins: [{ joinId: JOIN, admittedAtMs: 0, memberId: null }],
    }),
    change: null,
    reasons: [
      ['promote', /no leader/],
      ['undo-join', /no leader/],
      ['evict', /last made progress/],
    ],
  },
  {
    name: 'a leader whose index is unknown',
    view: view({ leaderAppliedIndex: null, learners: [learner()] }),
    change: null,
    reasons: [['promote', /leader's applied index is unknown/]],
  },
  {
    name: 'a learner without progress for five minutes',
    view: view({
      members: [voter('a'), learnerMember('b', false)],
      learners: [learner({ appliedIndex: 5n, addedAtMs: 0, progressedAtMs: NOW - 300_000 })],
    }),
    change: {
      kind: 'evict',
      memberId: 'b',
      joinId: JOIN,
      reason: 'no progress for 300 s (limit 300 s), and the learner is unreachable',
    },
  },
  {
    name: 'a reachable learner that makes no progress',
    view: view({ learners: [learner({ appliedIndex: 5n, addedAtMs: 0, progressedAtMs: NOW - 301_000 })] }),
    change: {
      kind: 'evict',
      memberId: 'b',
      joinId: JOIN,
      reason: 'no progress for 301 s (limit 300 s), although the learner is reachable',
    },
  },
  {
    name: 'a learner that never started',
    view: view({
      members: [voter('a'), learnerMember('b', false)],
      learners: [
        learner({
          phase: 'learner-added',
          appliedIndex: null,
          addedAtMs: NOW - 299_000,
          progressedAtMs: NOW - 299_000,
        }),
      ],
    }),
    change: null,
    reasons: [
      ['promote', /unreachable/],
      ['evict', /evicted only after 300 s/],
    ],
  },
  {
    name: 'a caught-up learner of an idle cluster that etcd does not promote yet',
    view: view({ learners: [learner({ addedAtMs: 0, progressedAtMs: NOW - 900_000 })] }),
    change: { kind: 'promote', memberId: 'b', joinId: JOIN, lag: 10n },
    reasons: [['evict', /waiting for promotion/]],
  },
  {
    name: 'a caught-up learner that died and stayed dead',
    view: view({
      members: [voter('a'), learnerMember('b', false)],
      learners: [learner({ addedAtMs: 0, progressedAtMs: NOW - 900_000 })],
    }),
    change: {
      kind: 'evict',
      memberId: 'b',
      joinId: JOIN,
      reason: 'no progress for 900 s (limit 300 s), and the learner is unreachable',
    },
  },
  {
    name: 'a reachable learner whose index stayed unknown for five minutes, on a short log',
    view: view({
      leaderAppliedIndex: 100n,
      learners: [learner({ appliedIndex: null, addedAtMs: 0, progressedAtMs: NOW - 300_000 })],
    }),
    change: {
      kind: 'evict',
      memberId: 'b',
      joinId: JOIN,
      reason: 'no progress for 300 s (limit 300 s), although the learner is reachable',
    },
    reasons: [['promote', /index is unknown, and it has made no progress for 300 s/]],
  },
  {
    name: 'a learner whose join was undone, although it has caught up',
    view: view({ learners: [learner({ phase: 'undone' })] }),
    change: {
      kind: 'evict',
      memberId: 'b',
      joinId: JOIN,
      reason: 'the join was rolled back, but the learner was not removed',
    },
    reasons: [['promote', /rolled back/]],
  },
  {
    name: 'a learner without a join record',
    view: view({ learners: [learner({ joinId: null, phase: null })] }),
    change: { kind: 'promote', memberId: 'b', joinId: null, lag: 10n },
  },
  {
    name: 'two learners that could be promoted',
    view: view({
      members: [voter('a'), learnerMember('b'), learnerMember('c')],
      learners: [learner({ appliedIndex: 99_100n }), learner({ memberId: 'c', joinId: null, appliedIndex: 99_900n })],
    }),
    change: { kind: 'promote', memberId: 'c', joinId: null, lag: 100n },
    reasons: [['promote', /applied one at a time/]],
  },
  {
    name: 'a pending promotion, eviction and join rollback at the same time',
    view: view({
      members: [voter('a'), learnerMember('b'), learnerMember('c', false)],
      learners: [learner({ memberId: 'c', appliedIndex: null, addedAtMs: 0, progressedAtMs: 0 }), learner()],
      orphanedJoins: [{ joinId: 'd'.repeat(32), admittedAtMs: NOW - 61_000, memberId: null }],
    }),
    change: { kind: 'promote', memberId: 'b', joinId: JOIN, lag: 10n },
    reasons: [
      ['evict', /applied one at a time/],
      ['undo-join', /applied one at a time/],
    ],
  },
  {
    name: 'an admitted join whose learner was never added',
    view: view({ orphanedJoins: [{ joinId: JOIN, admittedAtMs: NOW - 61_000, memberId: null }] }),
    change: {
      kind: 'undo-join',
      joinId: JOIN,
      reason: 'the join was accepted 61 s ago, but its learner was never added',
    },
  },
  {
    name: 'an admitted join whose learner may still be added',
    view: view({ orphanedJoins: [{ joinId: JOIN, admittedAtMs: NOW - 60_000, memberId: null }] }),
    change: null,
    reasons: [['undo-join', /accepted 60 s ago, so its learner may still be added/]],
  },
  {
    name: 'an admitted join whose learner was removed',
    view: view({ orphanedJoins: [{ joinId: JOIN, admittedAtMs: NOW - 90_000, memberId: 'e' }] }),
    change: {
      kind: 'undo-join',
      joinId: JOIN,
      reason: 'the join was accepted 90 s ago, and its learner e is no longer a member',
    },
  },
  {
    name: 'an admitted join whose member is a voter already',
    view: view({ orphanedJoins: [{ joinId: JOIN, admittedAtMs: 0, memberId: 'a' }] }),
    change: null,
    reasons: [['undo-join', /in the cluster as a voter/]],
  },
  {
    name: 'a learner whose timestamps are in the future',
    view: view({
      members: [voter('a'), learnerMember('b', false)],
      learners: [learner({ appliedIndex: 1n, progressedAtMs: NOW + 999_000 })],
    }),
    change: null,
    reasons: [['evict', /progress 0 s ago/]],
  },
];

describe('planMembership', () => {
  it.each(cases)('plans for $name', ({ view: state, change, reasons }) => {
    const plan = planMembership(state, policy);
    expect(plan.change).toEqual(change);
    for (const [kind, reason] of reasons ?? [])
      expect(plan.rejected).toContainEqual(expect.objectContaining({ kind, reason: expect.stringMatching(reason) }));
    if (reasons?.length === 0) expect(plan.rejected).toEqual([]);
  });

  const arbitraryLearner = fc.record({
    memberId: fc.constantFrom('b', 'c', 'd'),
    peerUrl: fc.constant('https://h:2380'),
    joinId: fc.constantFrom(null, JOIN),
    phase: fc.constantFrom(null, 'learner-added' as const, 'catching-up' as const, 'undone' as const),
    appliedIndex: fc.option(fc.bigInt({ min: 0n, max: 200_000n })),
    appliedIndexIsLowerBound: fc.boolean(),
    addedAtMs: fc.integer({ min: 0, max: NOW }),
    progressedAtMs: fc.integer({ min: 0, max: NOW }),
  });
  const arbitraryView = fc.record({
    nowMs: fc.constant(NOW),
    hasLeader: fc.boolean(),
    leaderAppliedIndex: fc.option(fc.bigInt({ min: 0n, max: 200_000n })),
    members: fc.array(
      fc.record({
        id: fc.constantFrom('b', 'c', 'd'),
        name: fc.constant(''),
        role: fc.constant('learner' as const),
        up: fc.boolean(),
      }),
      {
        maxLength: 3,
      },
    ),
    learners: fc.uniqueArray(arbitraryLearner, { selector: ({ memberId }) => memberId, maxLength: 3 }),
    orphanedJoins: fc.uniqueArray(
      fc.record({
        joinId: fc.constantFrom('e1', 'e2', 'e3'),
        admittedAtMs: fc.integer({ min: 0, max: NOW }),
        memberId: fc.constant(null),
      }),
      {
        selector: ({ joinId }) => joinId,
        maxLength: 3,
      },
    ),
  });

  it('either chooses or rejects, with a reason, every possible change', async () => {
    await fc.assert(
      fc.property(arbitraryView, (state) => {
        const plan = planMembership(state, policy);
        const chosen = plan.change === null ? 0 : 1;
        expect(plan.rejected.length + chosen).toBe(2 * state.learners.length + state.orphanedJoins.length);
        for (const { reason } of plan.rejected) expect(reason).not.toBe('');
      }),
    );
  });

  it('never promotes a learner that is over the lag limit or unreachable, or while there is no leader', async () => {
    await fc.assert(
      fc.property(arbitraryView, (state) => {
        const { change } = planMembership(state, policy);
        if (change?.kind !== 'promote') return;
        const chosen = state.learners.find(({ memberId }) => memberId === change.memberId);
        expect(state.hasLeader).toBe(true);
        expect(chosen?.phase).not.toBe('undone');
        const leaderIndex = state.leaderAppliedIndex ?? -1n;
        // If the exact index is unknown, assume the lowest index that etcd's own check accepts.
        const lowestIndex = change.lag === null ? (leaderIndex * 9n) / 10n : leaderIndex - change.lag;
        expect(leaderIndex - lowestIndex).toBeLessThanOrEqual(1001n);
        const up = state.members.some(({ id, up }) => id === change.memberId && up);
        expect(up || NOW - Math.max(chosen?.addedAtMs ?? 0, chosen?.progressedAtMs ?? 0) <= 10_000).toBe(true);
      }),
    );
  });

  it('plans the same promotion for any order of the learners', async () => {
    await fc.assert(
      fc.property(arbitraryView, (state) => {
        const reversed = planMembership({ ...state, learners: [...state.learners].reverse() }, policy).change;
        const original = planMembership(state, policy).change;
        if (original?.kind === 'promote' || reversed?.kind === 'promote') expect(reversed).toEqual(original);
      }),
    );
  });
});

describe('planPromotion', () => {
  it('promotes the requested learner even if another learner is further ahead', () => {
    const twoLearners = view({
      members: [voter('a'), learnerMember('b'), learnerMember('c')],
      learners: [learner(), learner({ memberId: 'c', appliedIndex: 99_500n })],
    });
    expect(planPromotion(twoLearners, policy, 'c')).toEqual({
      ok: true,
      change: { kind: 'promote', memberId: 'c', joinId: JOIN, lag: 500n },
    });
  });

  it.each([
    [
      'the learner is too far behind',
      view({ learners: [learner({ appliedIndex: 5n })] }),
      'b',
      /99995 log entries behind/,
    ],
    [
      'the learner is unreachable',
      view({ members: [voter('a'), learnerMember('b', false)], learners: [learner({ progressedAtMs: 0 })] }),
      'b',
      /unreachable/,
    ],
    ['there is no leader', view({ hasLeader: false, learners: [learner()] }), 'b', /no leader/],
    ['the member is not a learner', view(), 'a', /not a learner/],
  ] as const)('rejects the promotion when %s', (_when, state, id, reason) => {
    expect(planPromotion(state, policy, id)).toEqual({ ok: false, reason: expect.stringMatching(reason) });
  });
});
