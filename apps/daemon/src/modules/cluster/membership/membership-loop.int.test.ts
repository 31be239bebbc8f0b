// Tests rounds of the membership loop against real etcd members, with a fake clock.

import { AppError } from '@quorate/core/errors/app-error';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { makeJoin, makeJoiner, NOON_MS } from '../join/testing/join-fixtures';
import { runMembershipRound } from './membership-loop';
import { observeMembership } from './observe';
import { EVICT_AFTER_MS, type GrowingCluster, NEVER_ABORTED, startGrowingCluster } from './testing/growing-cluster';

/** Returns a peer URL at which nothing listens, so that the learner never starts. */
const url = (joinNumber: number) => `https://127.0.24.200:${joinNumber}`;

describe('a learner that never starts', () => {
  let cluster: GrowingCluster;
  let joinNumber = 0;
  beforeAll(async () => {
    cluster = await startGrowingCluster(['127.0.24.81']);
  });
  afterAll(() => cluster?.stop());
  beforeEach(async () => {
    for (const member of await cluster.etcd.memberList())
      if (member.isLearner) await cluster.etcd.memberRemove(member.id);
    await cluster.etcd.txn({ compares: [], then: [{ kind: 'delete', key: '/quorate/v1/join-admission' }] });
    for (const { value } of (await cluster.joins.list()).records)
      await cluster.etcd.txn({ compares: [], then: [{ kind: 'delete', key: `/quorate/v1/joins/${value.id}` }] });
    cluster.events.length = 0;
    joinNumber += 10;
  });
  const round = (overrides = {}) => runMembershipRound(cluster.deps(overrides), NEVER_ABORTED);

  it('is not promoted or evicted immediately, and the round returns the reason', async () => {
    const member = await cluster.admitLearner(joinNumber, url(joinNumber));
    const rejected = await round();
    const subject = member.id.toString(16);
    expect(rejected).toContainEqual({
      kind: 'promote',
      subject,
      reason: 'etcd reports that the learner is not in sync with the leader yet',
    });
    expect(await cluster.learners()).toEqual([url(joinNumber)]);
    expect(await cluster.record(joinNumber)).toMatchObject({ phase: 'learner-added' });
  });

  it('is evicted after the configured time without progress, which rolls back its join and returns the token use', async () => {
    const member = await cluster.admitLearner(joinNumber, url(joinNumber));
    await cluster.clock.advance(EVICT_AFTER_MS - 1_000);
    await round();
    expect(await cluster.learners()).toHaveLength(1);
    await cluster.clock.advance(1_000);
    await round();
    expect(await cluster.learners()).toEqual([]);
    expect(await cluster.record(joinNumber)).toMatchObject({
      phase: 'undone',
      undoneReason: expect.stringContaining('no progress for 300 s'),
    });
    expect(await cluster.uses(joinNumber)).toBe(0);
    expect(await cluster.joins.admitted()).toBeNull();
    expect(cluster.events.map(({ type, subject }) => [type, subject])).toEqual([
      ['join.rolled-back', `n${joinNumber}`],
      ['learner.evicted', member.id.toString(16)],
    ]);
  });

  it('finishes the join of a promoted witness only after its role is stored', async () => {
    const memberId = (await cluster.etcd.status()).memberId.toString(16);
    await cluster.admit(joinNumber, url(joinNumber), { witness: true, phase: 'catching-up', memberId });
    await expect(round({ registerWitness: () => Promise.reject(new Error('no quorum')) })).rejects.toThrow('no quorum');
    const witnesses: string[] = [];
    await round({ registerWitness: async (name: string) => witnesses.push(name) });
    expect([witnesses, (await cluster.record(joinNumber)).phase]).toEqual([[`n${joinNumber}`], 'promoted']);
  });

  it('is kept after recent progress, even if only this replica received the report', async () => {
    await cluster.admitLearner(joinNumber, url(joinNumber));
    await cluster.clock.advance(EVICT_AFTER_MS);
    const reported = { appliedIndex: 3n, atMs: cluster.clock.now() - 1_000 };
    await round({ getJoinReport: () => reported });
    expect(await cluster.learners()).toHaveLength(1);
    await round();
    expect(await cluster.learners()).toEqual([]);
  });

  it('is evicted immediately if its join was already rolled back', async () => {
    await cluster.admitLearner(joinNumber, url(joinNumber), { phase: 'undone', undoneReason: 'gave up' });
    await round();
    expect(await cluster.learners()).toEqual([]);
    expect(cluster.events.map(({ type }) => type)).toEqual(['learner.evicted']);
  });

  it('is evicted after the timeout if it has no join record', async () => {
    await cluster.etcd.memberAddLearner(url(joinNumber));
    const firstSeenMs = () => cluster.clock.now() - EVICT_AFTER_MS + 1_000;
    await round({ firstSeenMs });
    expect(await cluster.learners()).toHaveLength(1);
    await round({ firstSeenMs: () => cluster.clock.now() - EVICT_AFTER_MS });
    expect(await cluster.learners()).toEqual([]);
  });

  it('is not matched to an older join of the same host that never had a learner', async () => {
    const older = makeJoin(1, {
      phase: 'undone',
      admittedAtMs: NOON_MS,
      memberId: null,
      joiner: makeJoiner(1, { peerUrl: url(joinNumber) }),
    });
    const abandoned = makeJoin(2, { joiner: makeJoiner(2, { peerUrl: url(joinNumber) }) });
    for (const record of [older, abandoned]) await cluster.joins.reserve(record, null);
    await cluster.admitLearner(joinNumber, url(joinNumber));
    const { view } = await observeMembership(cluster.deps(), NEVER_ABORTED);
    expect(view.learners).toMatchObject([{ joinId: (await cluster.record(joinNumber)).id, phase: 'learner-added' }]);
    await round();
    expect(await cluster.learners()).toHaveLength(1);
  });

  it('is matched by peer URL if the admission was interrupted before the member ID was recorded', async () => {
    const { value } = await cluster.admit(joinNumber, url(joinNumber));
    await cluster.etcd.memberAddLearner(url(joinNumber));
    const { view } = await observeMembership(cluster.deps(), NEVER_ABORTED);
    expect(view.learners).toMatchObject([{ joinId: value.id, phase: 'checked', addedAtMs: value.admittedAtMs }]);
  });

  it('has its join rolled back after a minute if it was never added to etcd', async () => {
    await cluster.admit(joinNumber, url(joinNumber));
    await cluster.clock.advance(60_000);
    await round();
    expect(await cluster.record(joinNumber)).toMatchObject({ phase: 'checked' });
    await cluster.clock.advance(1_000);
    await round();
    expect(await cluster.record(joinNumber)).toMatchObject({
      phase: 'undone',
      undoneReason: expect.stringContaining('never added'),
    });
    expect(await cluster.uses(joinNumber)).toBe(0);
  });

  it('has its join rolled back if it was removed from etcd directly', async () => {
    const member = await cluster.admitLearner(joinNumber, url(joinNumber));
    await cluster.etcd.memberRemove(member.id);
    await cluster.clock.advance(61_000);
    await round();
    expect(await cluster.record(joinNumber)).toMatchObject({
      phase: 'undone',
      undoneReason: expect.stringContaining('no longer a member'),
    });
  });

  it('is evicted before another join is rolled back, because a round makes only one change', async () => {
    await cluster.admit(joinNumber, url(joinNumber));
    await cluster.etcd.txn({ compares: [], then: [{ kind: 'delete', key: '/quorate/v1/join-admission' }] });
    await cluster.admitLearner(joinNumber + 1, url(joinNumber + 1));
    await cluster.clock.advance(EVICT_AFTER_MS);
    const rejected = await round();
    expect(rejected).toContainEqual(
      expect.objectContaining({ kind: 'undo-join', reason: expect.stringContaining('applied one at a time') }),
    );
    expect(await cluster.learners()).toEqual([]);
    expect((await cluster.record(joinNumber)).phase).toBe('checked');
    await round();
    expect((await cluster.record(joinNumber)).phase).toBe('undone');
  });

  it('causes no changes or events after it is gone', async () => {
    expect(await round()).toEqual([]);
    expect(cluster.events).toEqual([]);
  });
});

describe.each([
  ['by five concurrent rounds, with one event', 91],
  ['even if the etcd response was lost', 93],
  ['even if the voter crashed before it updated the join record', 95],
] as const)('a learner that has caught up is promoted %s', (title, octet) => {
  let cluster: GrowingCluster;
  beforeAll(async () => {
    cluster = await startGrowingCluster([`127.0.24.${octet}`], [`127.0.24.${octet + 1}`]);
  });
  afterAll(() => cluster?.stop());
  const round = (overrides = {}) => runMembershipRound(cluster.deps(overrides), NEVER_ABORTED);

  it(`finishes the join (${title})`, async () => {
    const joiningMember = await cluster.createJoiner('n7', `127.0.24.${octet + 1}`);
    const member = await cluster.admitLearner(7, joiningMember.flags.peerUrl);
    await joiningMember.start();
    // A learner that is not reachable is never promoted, because a dead voter endangers the quorum.
    await cluster.clock.advance(11_000);
    expect(await round()).toContainEqual({
      kind: 'promote',
      subject: member.id.toString(16),
      reason: expect.stringContaining('unreachable'),
    });
    await cluster.markReachable(joiningMember);

    if (octet === 91) {
      await Promise.all([1, 2, 3, 4, 5].map(() => round().catch(() => undefined)));
    } else if (octet === 93) {
      const memberPromote = async (...call: Parameters<typeof cluster.etcd.memberPromote>) => {
        await cluster.etcd.memberPromote(...call);
        throw new AppError('TIMEOUT', { message: 'the answer was lost' });
      };
      await expect(round({ etcd: { ...cluster.etcd, memberPromote } })).rejects.toMatchObject({ code: 'TIMEOUT' });
      expect((await cluster.record(7)).phase).toBe('learner-added');
      await round();
    } else {
      const failpoint = (point: string) => {
        if (point === 'admit:promote-sent') throw new Error('died');
      };
      await expect(round({ failpoint })).rejects.toThrow('died');
      expect(await cluster.joins.admitted()).not.toBeNull();
      await round();
    }

    await expect.poll(async () => (await cluster.record(7)).phase).toBe('promoted');
    expect((await cluster.etcd.memberList()).filter(({ isLearner }) => isLearner)).toEqual([]);
    expect(await cluster.uses(7)).toBe(1);
    expect(await cluster.joins.admitted()).toBeNull();
    expect(cluster.events.map(({ type, subject }) => [type, subject])).toEqual([['member.promoted', 'n7']]);
    expect(cluster.changes()).toBeGreaterThan(0);
    expect(await round()).toEqual([]);
  });
});
