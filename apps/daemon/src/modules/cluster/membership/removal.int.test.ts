import type { Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';
import { systemClock } from '@quorate/kit/clock';
import { createEventId } from '@quorate/kit/ids';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createEventsStore } from '../../../platform/events/store';
import { keys } from '../../../platform/store/keys';
import { createEndedCertificatesStore } from '../certificates/ended-certificates-store';
import { makeJoin } from '../join/testing/join-fixtures';
import { transferLeadership } from './leadership';
import { previewMemberRemoval, type RemovalDeps, removeMember } from './removal';
import { createRemovalsStore } from './removals-store';
import { createReplicasStore } from './replicas-store';
import { type SettleDeps, settleRemovals } from './settle-removals';
import { type GrowingCluster, NEVER, startGrowingCluster } from './testing/growing-cluster';

/** A member as the observer would show it. */
const shown = (part: Partial<Member> & Pick<Member, 'id'>): Member => ({
  name: `name-${part.id}`,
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
  ...part,
});
const voters = (count: number) => ['a', 'b', 'c', 'd', 'e'].slice(0, count).map((id) => shown({ id }));

describe('a preview of a removal', () => {
  it('shows the member, the tolerance before and after, and the verdict', () => {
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
    ['without quorum is refused', [shown({ id: 'a' }), shown({ id: 'b', phase: 'unreachable' })], 'b', 'refused'],
    ['that leaves all data on one voter is unsafe', voters(2), 'a', 'unsafe'],
    ['that costs the last tolerance is unsafe', voters(3), 'a', 'unsafe'],
    ['of a learner is safe', [...voters(1), shown({ id: 'f', role: 'learner', phase: 'stalled' })], 'f', 'safe'],
    [
      'of a voter that is down already is safe',
      [...voters(4).slice(0, 3), shown({ id: 'd', phase: 'unreachable' })],
      'd',
      'safe',
    ],
  ] as const)('%s', (_title, members, id, verdict) => {
    expect(previewMemberRemoval(members, id)).toMatchObject({ verdict });
  });

  it('of nobody is MEMBER_NOT_FOUND', () => {
    expect(() => previewMemberRemoval(voters(3), 'ff')).toThrow(expect.objectContaining({ code: 'MEMBER_NOT_FOUND' }));
  });
});

/** What the observer of this replica would show: everybody in contact, learners not started. */
const observe = async (etcd: EtcdClient): Promise<Member[]> => {
  const { leaderId } = await etcd.status();
  return (await etcd.memberList()).map((member) =>
    shown({
      id: member.id.toString(16),
      name: member.name,
      role: member.isLearner ? 'learner' : 'voter',
      isLeader: member.id === leaderId,
      phase: member.isLearner ? 'unstarted' : 'ready',
    }),
  );
};
const removalsOf = (etcd: EtcdClient) => createRemovalsStore(etcd, createEventsStore(etcd));
/** What the cluster keeps of removals, oldest first. */
const told = async (etcd: EtcdClient) => (await createEventsStore(etcd).page({ limit: 50 })).events.reverse();
const compose = (name: string) => (event: Parameters<SettleDeps['composeEvent']>[0]) => ({
  v: 1 as const,
  id: createEventId(Date.now()),
  event_src_id: name,
  at: '2026-01-15T12:00:00.000Z',
  ...event,
});
const settle = (etcd: EtcdClient, name: string, clock = systemClock) =>
  settleRemovals({ etcd, removals: removalsOf(etcd), clock, logger: silentLogger, composeEvent: compose(name) }, NEVER);
const remove = async (
  cluster: GrowingCluster,
  id: string,
  part: { force?: boolean; members?: readonly Member[]; deps?: Partial<RemovalDeps> } = {},
) => {
  const members = part.members ?? (await observe(cluster.etcd));
  const deps: RemovalDeps = {
    ...cluster.deps(),
    etcd: cluster.etcd,
    removals: removalsOf(cluster.etcd),
    composeEvent: compose('m0'),
    handOver: async () => undefined,
    wasRemoved: async () => false,
    clock: systemClock,
    members: () => members,
    ...part.deps,
  };
  return removeMember(deps, { id, force: part.force ?? false, by: 'administrator' }, NEVER);
};
describe('the removal of a learner', () => {
  let cluster: GrowingCluster;
  beforeAll(async () => {
    cluster = await startGrowingCluster(['127.0.24.104']);
  });
  afterAll(() => cluster?.stop());
  beforeEach(() => {
    cluster.events.length = 0;
  });

  it('undoes its join and gives the use of its token back', async () => {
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
    expect(await told(cluster.etcd)).toMatchObject([
      { type: 'learner.evicted', detail: expect.stringContaining('by administrator') },
    ]);
    expect(await removalsOf(cluster.etcd).list()).toEqual([]);
  });

  it('that no record names removes the learner', async () => {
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
    const ended = await createEndedCertificatesStore(cluster.etcd).list();
    expect(ended.map(({ serial }) => serial)).toEqual(['4a01', '4a02']);
    expect(await cluster.learners()).toEqual([]);
    expect((await cluster.etcd.get(keys.replica(id)))?.lease, 'its row goes after a while').not.toBe(0n);
    expect((await told(cluster.etcd)).filter(({ subject }) => subject === id)).toMatchObject([
      { type: 'learner.evicted' },
    ]);
  });

  it('waits while etcd settles, and gives up when it does not', async () => {
    const learner = await cluster.etcd.memberAddLearner('https://127.0.24.200:5');
    const unsettled = new AppError('MEMBERSHIP_NOT_STABLE', { message: 'not yet' });
    let calls = 0;
    let sleptMs = 0;
    const clock = {
      now: systemClock.now,
      sleep: async (ms: number) => {
        sleptMs += ms;
      },
    };
    const refusing = (times: number) => ({
      ...cluster.etcd,
      memberRemove: async (...call: Parameters<EtcdClient['memberRemove']>) => {
        calls += 1;
        if (calls <= times) throw unsettled;
        await cluster.etcd.memberRemove(...call);
      },
    });
    await expect(remove(cluster, learner.id.toString(16), { deps: { etcd: refusing(99), clock } })).rejects.toBe(
      unsettled,
    );
    expect([calls, sleptMs]).toEqual([8, 7_000]);
    expect(await removalsOf(cluster.etcd).list()).toEqual([]);
    calls = 0;
    await remove(cluster, learner.id.toString(16), { deps: { etcd: refusing(2), clock } });
    expect(calls).toBe(3);
    expect(await cluster.learners()).toEqual([]);
  });

  it('that is gone already is no error: the wish is fulfilled', async () => {
    const gone = shown({ id: 'dead', role: 'learner', phase: 'unstarted' });
    expect((await remove(cluster, 'dead', { members: [...(await observe(cluster.etcd)), gone] })).removedId).toBe(
      'dead',
    );
  });
});

describe('the removal of a voter', () => {
  let cluster: GrowingCluster;
  beforeAll(async () => {
    cluster = await startGrowingCluster(['127.0.24.101', '127.0.24.102', '127.0.24.103']);
  });
  afterAll(() => cluster?.stop());
  beforeEach(() => {
    cluster.events.length = 0;
  });

  it('that is unsafe is refused with what it would leave, and changes nothing', async () => {
    const id = (await observe(cluster.etcd)).find(({ name }) => name === 'm2')?.id ?? '';
    await expect(remove(cluster, id)).rejects.toMatchObject({
      code: 'MEMBER_REMOVE_UNSAFE',
      data: { id, name: 'm2', before: 'survives 1 more failure', after: 'does not survive another failure' },
    });
    expect(await cluster.etcd.memberList()).toHaveLength(3);
    expect(await told(cluster.etcd)).toEqual([]);
  });

  it('that is refused is refused with force, too', async () => {
    const members = (await observe(cluster.etcd)).map((member) =>
      member.isLeader ? member : { ...member, phase: 'unreachable' as const },
    );
    await expect(remove(cluster, members[0]?.id ?? '', { force: true, members })).rejects.toMatchObject({
      code: 'MEMBER_REMOVE_REFUSED',
    });
    expect(await cluster.etcd.memberList()).toHaveLength(3);
  });

  it('that was begun and did not take place is forgotten, and never told', async () => {
    const removals = removalsOf(cluster.etcd);
    const [member] = await observe(cluster.etcd);
    const event = { type: 'member.removed' as const, subject: 'm0', detail: 'by nobody' };
    const begunAtMs = systemClock.now();
    await removals.begin({ v: 1, memberId: member?.id ?? '', event, begunAtMs });
    await settle(cluster.etcd, 'm0', { ...systemClock, now: () => begunAtMs + 60_000 });
    expect(await removals.list()).toHaveLength(1);
    await settle(cluster.etcd, 'm0', { ...systemClock, now: () => begunAtMs + 60_001 });
    expect(await removals.list()).toEqual([]);
    expect(await told(cluster.etcd)).toEqual([]);
  });

  it('that leads, asked of itself, hands leadership over first, and is told by the others, once', async () => {
    const leader = (await observe(cluster.etcd)).find((member) => member.isLeader);
    const own = cluster.members.find(({ flags }) => flags.name === leader?.name)?.client ?? cluster.etcd;
    const others = cluster.members.filter(({ flags }) => flags.name !== leader?.name).map(({ client }) => client);
    const [other = cluster.etcd] = others;
    const { raftTerm } = await other.status();
    const members = (await observe(cluster.etcd)).map((member) => ({ ...member, isSelf: member.isLeader }));
    const leadership = {
      etcd: own,
      clock: systemClock,
      logger: silentLogger,
      members: () => members,
      recordEvent: () => undefined,
      askLeader: () => Promise.reject(new Error('it leads itself')),
      onChange: () => undefined,
    };
    const deps = {
      etcd: own,
      removals: removalsOf(own),
      wasRemoved: async () => !(await other.memberList()).some(({ name }) => name === leader?.name),
      handOver: (wish: { from: string; reason: string }) =>
        transferLeadership(leadership, { to: null, ...wish }, NEVER),
    };
    const result = await remove(cluster, leader?.id ?? '', { force: true, members, deps });
    expect(result).toMatchObject({ removedId: leader?.id, after: { voters: 2 } });
    expect((await other.memberList()).map((member) => member.name)).not.toContain(leader?.name);
    expect((await other.status()).raftTerm).toBe(raftTerm + 1n);
    expect(await told(other)).toEqual([]);
    await Promise.all([...others, ...others].map((etcd, index) => settle(etcd, `other-${index}`)));
    expect(await told(other)).toMatchObject([
      {
        type: 'member.removed',
        subject: leader?.name,
        detail: expect.stringContaining('does not survive another failure'),
      },
    ]);
    expect(await removalsOf(other).list()).toEqual([]);
  });
});

describe('a reservation', () => {
  it('is no member: there is nothing to remove', () => {
    const waiting = makeJoin(1);
    expect(() => previewMemberRemoval(voters(3), waiting.id)).toThrow(
      expect.objectContaining({ code: 'MEMBER_NOT_FOUND' }),
    );
  });
});
