// Tests the preview and the removal of members against real etcd clusters.

import type { Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';
import { systemClock } from '@quorate/kit/clock';
import { createEventId } from '@quorate/kit/ids';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createEventsStore } from '../../../platform/events/store';
import { keys } from '../../../platform/store/keys';
import { createRevocationsStore } from '../../certificates/revocations-store';
import { createReplicasStore } from '../definitions/replica';
import { makeJoin } from '../join/testing/join-fixtures';
import { type FinalizeDeps, finalizeRemovals } from './finalize-removals';
import { transferLeadership } from './leadership';
import { previewMemberRemoval, type RemovalDeps, removeMember } from './removal';
import { createRemovalsStore } from './removals-store';
import { type GrowingCluster, NEVER_ABORTED, startGrowingCluster } from './testing/growing-cluster';

/** Builds a member as the health observer would report it. */
const makeMember = (overrides: Partial<Member> & Pick<Member, 'id'>): Member => ({
  name: `name-${overrides.id}`,
  peerUrls: [],
  replicaUrl: null,
  publicUrl: null,
  role: 'voter',
  isLeader: false,
  isSelf: false,
  phase: 'ready',
  etcdVersion: null,
  quorateVersion: null,
  leadership: 'any',
  maintenance: null,
  raftAppliedIndex: null,
  lagEntries: null,
  dbSizeBytes: null,
  lastContactAt: null,
  rttMs: null,
  join: null,
  ...overrides,
});
const voters = (count: number) => ['a', 'b', 'c', 'd', 'e'].slice(0, count).map((id) => makeMember({ id }));

describe('previewMemberRemoval', () => {
  it('returns the member, the failure tolerance before and after, and the verdict', () => {
    const preview = previewMemberRemoval(voters(5), 'c');
    expect(preview).toMatchObject({
      verdict: 'safe',
      member: { name: 'name-c' },
      before: { toleranceNow: 2 },
      after: { toleranceNow: 1 },
    });
  });

  it.each([
    ['of the last voter is refused', voters(1), 'a', 'refused'],
    [
      'without quorum is refused',
      [makeMember({ id: 'a' }), makeMember({ id: 'b', phase: 'unreachable' })],
      'b',
      'refused',
    ],
    ['that leaves all data on one voter is unsafe', voters(2), 'a', 'unsafe'],
    ['that leaves no failure tolerance is unsafe', voters(3), 'a', 'unsafe'],
    ['of a learner is safe', [...voters(1), makeMember({ id: 'f', role: 'learner', phase: 'stalled' })], 'f', 'safe'],
    [
      'of a voter that is down already is safe',
      [...voters(4).slice(0, 3), makeMember({ id: 'd', phase: 'unreachable' })],
      'd',
      'safe',
    ],
  ] as const)('removal %s', (_title, members, id, verdict) => {
    expect(previewMemberRemoval(members, id)).toMatchObject({ verdict });
  });

  it('fails with MEMBER_NOT_FOUND for an unknown ID', () => {
    expect(() => previewMemberRemoval(voters(3), 'ff')).toThrow(expect.objectContaining({ code: 'MEMBER_NOT_FOUND' }));
  });
});

/** Lists the etcd members as the health observer would, with all voters ready and all learners not started. */
const observe = async (etcd: EtcdClient): Promise<Member[]> => {
  const { leaderId } = await etcd.status();
  return (await etcd.memberList()).map((member) =>
    makeMember({
      id: member.id.toString(16),
      name: member.name,
      role: member.isLearner ? 'learner' : 'voter',
      isLeader: member.id === leaderId,
      phase: member.isLearner ? 'unstarted' : 'ready',
    }),
  );
};
const makeRemovalsStore = (etcd: EtcdClient) => createRemovalsStore(etcd, createEventsStore(etcd));
/** Returns the stored events, oldest first. */
const listEvents = async (etcd: EtcdClient) => (await createEventsStore(etcd).page({ limit: 50 })).events.reverse();
const compose = (name: string) => (event: Parameters<FinalizeDeps['composeEvent']>[0]) => ({
  v: 1 as const,
  id: createEventId(Date.now()),
  event_src_id: name,
  subjectId: null,
  project: null,
  at: '2026-01-15T12:00:00.000Z',
  ...event,
});
const finalize = (etcd: EtcdClient, name: string, clock = systemClock) =>
  finalizeRemovals(
    { etcd, removals: makeRemovalsStore(etcd), clock, logger: silentLogger, composeEvent: compose(name) },
    NEVER_ABORTED,
  );
const remove = async (
  cluster: GrowingCluster,
  id: string,
  overrides: { force?: boolean; members?: readonly Member[]; deps?: Partial<RemovalDeps> } = {},
) => {
  const members = overrides.members ?? (await observe(cluster.etcd));
  const deps: RemovalDeps = {
    ...cluster.deps(),
    etcd: cluster.etcd,
    removals: makeRemovalsStore(cluster.etcd),
    composeEvent: compose('m0'),
    handOver: async () => undefined,
    wasRemoved: async () => false,
    clock: systemClock,
    members: () => members,
    ...overrides.deps,
  };
  return removeMember(deps, { id, force: overrides.force ?? false, by: 'administrator' }, NEVER_ABORTED);
};
describe('removing a learner', () => {
  let cluster: GrowingCluster;
  beforeAll(async () => {
    cluster = await startGrowingCluster(['127.0.24.104']);
  });
  afterAll(() => cluster?.stop());
  beforeEach(() => {
    cluster.events.length = 0;
  });

  it('rolls back its join and returns the token use', async () => {
    const learner = await cluster.admitLearner(3, 'https://127.0.24.200:3');
    const id = learner.id.toString(16);
    const join = { joinId: (await cluster.record(3)).id, phase: 'learner-added' } as Member['join'];
    const members = (await observe(cluster.etcd)).map((member) => (member.id === id ? { ...member, join } : member));
    expect(await remove(cluster, id, { members })).toMatchObject({
      removedId: id,
      before: { voters: 1 },
      after: { voters: 1 },
    });
    expect(await cluster.learners()).toEqual([]);
    expect(await cluster.record(3)).toMatchObject({ phase: 'undone', undoneReason: 'removed by administrator' });
    expect(await cluster.uses(3)).toBe(0);
    expect(cluster.events.map(({ type }) => type)).toEqual(['join.rolled-back']);
    expect(await listEvents(cluster.etcd)).toMatchObject([
      { type: 'learner.evicted', detail: expect.stringContaining('by administrator') },
    ]);
    expect(await makeRemovalsStore(cluster.etcd).list()).toEqual([]);
  });

  it('removes a learner without a join record and revokes its certificates', async () => {
    const learner = await cluster.etcd.memberAddLearner('https://127.0.24.200:4');
    const id = learner.id.toString(16);
    const replicas = createReplicasStore(cluster.etcd);
    await replicas.save({
      v: 1,
      memberId: id,
      name: 'x',
      replicaUrl: 'u',
      publicUrl: null,
      quorateVersion: '1',
      etcdVersion: '1',
      generation: 1,
      updatedAtMs: 1,
      certificates: ['4a01', '4a02'],
    });
    expect(await remove(cluster, id)).toMatchObject({ revokedCertificates: 2 });
    const revoked = await createRevocationsStore(cluster.etcd).list();
    expect(revoked.map(({ serial }) => serial)).toEqual(['4a01', '4a02']);
    expect(await cluster.learners()).toEqual([]);
    expect((await cluster.etcd.get(keys.replica(id)))?.lease, 'the replica record expires').not.toBe(0n);
    expect((await listEvents(cluster.etcd)).filter(({ subject }) => subject === id)).toMatchObject([
      { type: 'learner.evicted' },
    ]);
  });

  it('retries while etcd is not ready for a membership change, up to a limit', async () => {
    const learner = await cluster.etcd.memberAddLearner('https://127.0.24.200:5');
    const notStableError = new AppError('MEMBERSHIP_NOT_STABLE', { message: 'not yet' });
    let calls = 0;
    let sleptMs = 0;
    const clock = {
      now: systemClock.now,
      sleep: async (ms: number) => {
        sleptMs += ms;
      },
    };
    const rejectingEtcd = (times: number) => ({
      ...cluster.etcd,
      memberRemove: async (...call: Parameters<EtcdClient['memberRemove']>) => {
        calls += 1;
        if (calls <= times) throw notStableError;
        await cluster.etcd.memberRemove(...call);
      },
    });
    await expect(remove(cluster, learner.id.toString(16), { deps: { etcd: rejectingEtcd(99), clock } })).rejects.toBe(
      notStableError,
    );
    expect([calls, sleptMs]).toEqual([8, 7_000]);
    expect(await makeRemovalsStore(cluster.etcd).list()).toEqual([]);
    calls = 0;
    await remove(cluster, learner.id.toString(16), { deps: { etcd: rejectingEtcd(2), clock } });
    expect(calls).toBe(3);
    expect(await cluster.learners()).toEqual([]);
  });

  it('succeeds if the learner is already gone', async () => {
    const gone = makeMember({ id: 'dead', role: 'learner', phase: 'unstarted' });
    expect((await remove(cluster, 'dead', { members: [...(await observe(cluster.etcd)), gone] })).removedId).toBe(
      'dead',
    );
  });
});

describe('removing a voter', () => {
  let cluster: GrowingCluster;
  beforeAll(async () => {
    cluster = await startGrowingCluster(['127.0.24.101', '127.0.24.102', '127.0.24.103']);
  });
  afterAll(() => cluster?.stop());
  beforeEach(() => {
    cluster.events.length = 0;
  });

  it('rejects an unsafe removal with its consequences, and changes nothing', async () => {
    const id = (await observe(cluster.etcd)).find(({ name }) => name === 'm2')?.id ?? '';
    await expect(remove(cluster, id)).rejects.toMatchObject({
      code: 'MEMBER_REMOVE_UNSAFE',
      data: { id, name: 'm2', before: 'survives 1 more failure', after: 'does not survive another failure' },
    });
    expect(await cluster.etcd.memberList()).toHaveLength(3);
    expect(await listEvents(cluster.etcd)).toEqual([]);
  });

  it('rejects a removal without quorum even if it is forced', async () => {
    const members = (await observe(cluster.etcd)).map((member) =>
      member.isLeader ? member : { ...member, phase: 'unreachable' as const },
    );
    await expect(remove(cluster, members[0]?.id ?? '', { force: true, members })).rejects.toMatchObject({
      code: 'MEMBER_REMOVE_REFUSED',
    });
    expect(await cluster.etcd.memberList()).toHaveLength(3);
  });

  it('discards the record of a removal that never happened, without an event', async () => {
    const removals = makeRemovalsStore(cluster.etcd);
    const [member] = await observe(cluster.etcd);
    const event = { type: 'member.removed' as const, subject: 'm0', detail: 'by nobody' };
    const startedAtMs = systemClock.now();
    await removals.begin({ v: 1, memberId: member?.id ?? '', event, startedAtMs });
    await finalize(cluster.etcd, 'm0', { ...systemClock, now: () => startedAtMs + 60_000 });
    expect(await removals.list()).toHaveLength(1);
    await finalize(cluster.etcd, 'm0', { ...systemClock, now: () => startedAtMs + 60_001 });
    expect(await removals.list()).toEqual([]);
    expect(await listEvents(cluster.etcd)).toEqual([]);
  });

  it('lets a leader remove itself after a leadership transfer, and the other voters record one event', async () => {
    const leader = (await observe(cluster.etcd)).find((member) => member.isLeader);
    const leaderClient = cluster.members.find(({ flags }) => flags.name === leader?.name)?.client ?? cluster.etcd;
    const others = cluster.members.filter(({ flags }) => flags.name !== leader?.name).map(({ client }) => client);
    const [other = cluster.etcd] = others;
    const { raftTerm } = await other.status();
    const members = (await observe(cluster.etcd)).map((member) => ({ ...member, isSelf: member.isLeader }));
    const leadership = {
      etcd: leaderClient,
      clock: systemClock,
      logger: silentLogger,
      members: () => members,
      recordEvent: () => undefined,
      forwardToLeader: () => Promise.reject(new Error('the leader must not forward the request')),
      onChange: () => undefined,
    };
    const deps = {
      etcd: leaderClient,
      removals: makeRemovalsStore(leaderClient),
      wasRemoved: async () => !(await other.memberList()).some(({ name }) => name === leader?.name),
      handOver: (request: { from: string; reason: string }) =>
        transferLeadership(leadership, { to: null, ...request }, NEVER_ABORTED),
    };
    const result = await remove(cluster, leader?.id ?? '', { force: true, members, deps });
    expect(result).toMatchObject({ removedId: leader?.id, after: { voters: 2 } });
    expect((await other.memberList()).map((member) => member.name)).not.toContain(leader?.name);
    expect((await other.status()).raftTerm).toBe(raftTerm + 1n);
    expect(await listEvents(other)).toEqual([]);
    await Promise.all([...others, ...others].map((etcd, index) => finalize(etcd, `other-${index}`)));
    expect(await listEvents(other)).toMatchObject([
      {
        type: 'member.removed',
        subject: leader?.name,
        detail: expect.stringContaining('does not survive another failure'),
      },
    ]);
    expect(await makeRemovalsStore(other).list()).toEqual([]);
  });
});

describe('removing a host that only has a reservation', () => {
  it('fails with MEMBER_NOT_FOUND', () => {
    const waiting = makeJoin(1);
    expect(() => previewMemberRemoval(voters(3), waiting.id)).toThrow(
      expect.objectContaining({ code: 'MEMBER_NOT_FOUND' }),
    );
  });
});
