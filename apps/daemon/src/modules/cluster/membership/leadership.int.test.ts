// @module-tag extended
import type { Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import { startTestCluster, type TestCluster } from '@quorate/etcd/testing/test-cluster';
import type { TestMember } from '@quorate/etcd/testing/test-member';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createEventsStore } from '../../../platform/events/store';
import { commit } from '../../../platform/store/txn';
import { handOverForPeer, handOverHere, type LeadershipDeps, transferLeadership } from './leadership';
import { removeMember } from './removal';
import { createRemovalsStore } from './removals-store';

const NEVER = new AbortController().signal;

let cluster: TestCluster;
let ids: Map<TestMember, string>;
const events: { type: string; subject: string; detail: string }[] = [];
/** Replicas that were asked to hand over, by name. */
const asked: string[] = [];
beforeAll(async () => {
  cluster = await startTestCluster(['127.0.26.11', '127.0.26.12', '127.0.26.13']);
  ids = new Map(
    await Promise.all(
      cluster.members.map(async (member) => [member, (await member.client.status()).memberId.toString(16)] as const),
    ),
  );
});
afterAll(() => cluster?.stop());
beforeEach(() => {
  events.length = 0;
  asked.length = 0;
});

const idOf = (member: TestMember): string => ids.get(member) ?? '';
const look = async () => {
  const found = await Promise.all(
    cluster.members.map(async (member) => ({ member, status: await member.client.status() })),
  );
  const leader = found.find(({ status }) => status.leaderId === status.memberId);
  const [one, other] = found.filter((each) => each !== leader);
  if (!leader || !one || !other) throw new Error('the cluster has a leader and two followers');
  return { leader: leader.member, one: one.member, other: other.member, term: leader.status.raftTerm };
};
const shown = async (part: (id: string) => Partial<Member> = () => ({})): Promise<Member[]> => {
  const { leader } = await look();
  return cluster.members.map((member, index) => ({
    id: idOf(member),
    name: member.flags.name,
    peerUrls: [],
    replicaUrl: `https://${member.flags.name}`,
    publicUrl: null,
    role: 'voter',
    isLeader: member === leader,
    isSelf: false,
    phase: 'ready',
    etcdVersion: null,
    quorateVersion: null,
    leadership: 'any',
    maintenance: null,
    raftAppliedIndex: null,
    lagEntries: index,
    dbSizeBytes: null,
    lastContactAt: null,
    rttMs: null,
    join: null,
    ...part(idOf(member)),
  }));
};
/** The replica of a member, with a picture of the cluster; the wire between replicas is a call. */
const replica = (
  member: TestMember,
  members: readonly Member[],
  part: Partial<LeadershipDeps> = {},
): LeadershipDeps => ({
  etcd: member.client,
  clock: systemClock,
  logger: silentLogger,
  members: () => members,
  recordEvent: (event) => void events.push(event),
  askLeader: async (url, request, signal) => {
    asked.push(url);
    const leader = cluster.members.find(({ flags }) => url === `https://${flags.name}`);
    if (!leader) throw new AppError('DAEMON_UNREACHABLE', { message: 'nobody listens there' });
    return handOverForPeer(replica(leader, members), { peer: { memberName: member.flags.name }, request }, signal);
  },
  onChange: () => undefined,
  ...part,
});

describe('leadership', () => {
  it('is handed to the best successor through a follower, which then knows the new leader; it costs one term', async () => {
    const { leader, one, term } = await look();
    const members = await shown();
    const best = members
      .filter(({ isLeader }) => !isLeader)
      .sort((a, b) => (a.lagEntries ?? 0) - (b.lagEntries ?? 0))[0];
    const moved = await transferLeadership(replica(one, members), { to: null, reason: 'by alice' }, NEVER);
    expect(moved).toEqual({ leaderId: best?.id, name: best?.name, tookMs: expect.any(Number) });
    const status = await one.client.status();
    expect([status.leaderId.toString(16), status.raftTerm]).toEqual([best?.id, term + 1n]);
    expect(asked).toEqual([`https://${leader.flags.name}`]);
    expect(events).toEqual([
      { type: 'leader.transferred', subject: best?.name, detail: `Transferred from ${leader.flags.name} (by alice)` },
    ]);
  });

  it('is handed to the one that is named, also by the leader itself', async () => {
    const { leader, other } = await look();
    const moved = await transferLeadership(
      replica(leader, await shown()),
      { to: idOf(other), reason: 'by alice' },
      NEVER,
    );
    expect([moved.leaderId, asked]).toEqual([idOf(other), []]);
    expect((await look()).leader).toBe(other);
  });

  it('stays where it is when it is there already, or when the one that should lose it does not lead', async () => {
    const { leader, one, other, term } = await look();
    const members = await shown();
    expect(await transferLeadership(replica(one, members), { to: idOf(leader), reason: '' }, NEVER)).toMatchObject({
      leaderId: idOf(leader),
      tookMs: 0,
    });
    expect(
      await transferLeadership(replica(one, members), { to: null, from: idOf(other), reason: '' }, NEVER),
    ).toMatchObject({ leaderId: idOf(leader) });
    expect([(await look()).term, events]).toEqual([term, []]);
  });

  it('is not moved a second time when only the answer was lost', async () => {
    const { one, term } = await look();
    const members = await shown();
    const deps = replica(one, members);
    let lost = 0;
    const askLeader: LeadershipDeps['askLeader'] = async (...call) => {
      await deps.askLeader(...call);
      lost += 1;
      throw new AppError('DAEMON_UNREACHABLE', { message: 'the connection broke' });
    };
    const moved = await transferLeadership({ ...deps, askLeader }, { to: null, reason: '' }, NEVER);
    const after = await look();
    expect([moved.leaderId, lost, after.term]).toEqual([idOf(after.leader), 1, term + 1n]);
  });

  it('is asked of the new leader when it moved while it was being asked for', async () => {
    const { leader, one, other } = await look();
    const members = await shown();
    const deps = replica(one, members);
    let first = true;
    const askLeader: LeadershipDeps['askLeader'] = async (...call) => {
      if (first) await leader.client.moveLeader(BigInt(`0x${idOf(one)}`));
      first = false;
      return deps.askLeader(...call);
    };
    expect((await transferLeadership({ ...deps, askLeader }, { to: idOf(other), reason: '' }, NEVER)).leaderId).toBe(
      idOf(other),
    );
    expect((await look()).leader).toBe(other);
  });

  it('is refused to who cannot lead, and changes nothing', async () => {
    const { leader, one, other, term } = await look();
    const refuse = async (to: string | null, part: (id: string) => Partial<Member>) =>
      transferLeadership(replica(one, await shown(part)), { to, reason: '' }, NEVER);
    const isOther = (part: Partial<Member>) => (id: string) => (id === idOf(other) ? part : {});
    await expect(refuse(idOf(other), isOther({ role: 'learner' }))).rejects.toMatchObject({
      code: 'MEMBER_NOT_READY',
      message: expect.stringContaining('voter'),
    });
    await expect(refuse(idOf(other), isOther({ phase: 'unreachable' }))).rejects.toMatchObject({
      code: 'MEMBER_NOT_READY',
    });
    await expect(refuse('ff', () => ({}))).rejects.toMatchObject({ code: 'MEMBER_NOT_FOUND' });
    await expect(refuse(null, (id) => (id === idOf(leader) ? {} : { phase: 'unreachable' }))).rejects.toMatchObject({
      code: 'MEMBER_NOT_READY',
    });
    await expect(refuse(null, () => ({ replicaUrl: null }))).rejects.toMatchObject({ code: 'DAEMON_UNREACHABLE' });
    expect([(await look()).term, events]).toEqual([term, []]);
  });

  it('is given only by the leader, and only to a voter of this cluster', async () => {
    const { leader, one } = await look();
    const members = await shown();
    await expect(handOverHere(replica(one, members), { to: null, reason: '' }, NEVER)).rejects.toMatchObject({
      code: 'NO_LEADER',
      data: { leaderId: idOf(leader) },
    });
    const stranger = { peer: { memberName: 'm9' }, request: { to: null, reason: '' } };
    await expect(handOverForPeer(replica(leader, members), stranger, NEVER)).rejects.toMatchObject({
      code: 'FORBIDDEN',
    });
  });
});

describe('the removal of the leader through a follower', () => {
  it('moves leadership first: one term, no failed write, told once', async () => {
    const { leader, one, other, term } = await look();
    const members = await shown();
    const writing = new AbortController();
    const failed: unknown[] = [];
    let written = 0;
    const write = async (): Promise<void> => {
      while (!writing.signal.aborted) {
        const key = `w/${written}`;
        const then = [{ kind: 'put', key, value: new Uint8Array([1]) } as const];
        const result = await commit(
          { etcd: other.client },
          { compares: [{ kind: 'create-revision', key, equals: 0n }], then },
        ).catch((error) => error);
        if (result.ok !== true) failed.push(result);
        written += 1;
      }
    };
    const traffic = write();
    const store = createEventsStore(one.client);
    const deps = replica(one, members);
    await removeMember(
      {
        etcd: one.client,
        removals: createRemovalsStore(one.client, store),
        clock: systemClock,
        logger: silentLogger,
        composeEvent: (event) => ({ v: 1, id: '0123456789abcdef', event_src_id: 'x', at: 'now', ...event }),
        members: () => members,
        undoJoin: async () => 'undone',
        handOver: (wish, signal) => transferLeadership(deps, { to: null, ...wish }, signal),
        wasRemoved: async () => false,
        onChange: () => undefined,
      },
      { id: idOf(leader), force: true, by: 'alice' },
      NEVER,
    );
    const before = written;
    await expect.poll(() => written).toBeGreaterThan(before + 20);
    writing.abort();
    await traffic;
    expect(failed).toEqual([]);
    expect((await one.client.memberList()).map(({ name }) => name).sort()).toEqual(
      [one.flags.name, other.flags.name].sort(),
    );
    expect((await one.client.status()).raftTerm).toBe(term + 1n);
    expect((await store.page({ limit: 10 })).events).toMatchObject([
      { type: 'member.removed', subject: leader.flags.name },
    ]);
    expect(events.map(({ type, detail }) => [type, detail])).toEqual([
      ['leader.transferred', `Transferred from ${leader.flags.name} (${leader.flags.name} is being removed by alice)`],
    ]);
  });
});
