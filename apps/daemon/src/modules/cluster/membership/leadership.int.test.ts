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
import {
  type LeadershipDeps,
  transferLeadership,
  transferLeadershipForPeer,
  transferLocalLeadership,
} from './leadership';
import { removeMember } from './removal';
import { createRemovalsStore } from './removals-store';

const NEVER = new AbortController().signal;

let cluster: TestCluster;
let ids: Map<TestMember, string>;
const events: { type: string; subject: string; detail: string }[] = [];
/** The URLs of the replicas that were asked to transfer leadership. */
const requestedUrls: string[] = [];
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
  requestedUrls.length = 0;
});

const idOf = (member: TestMember): string => ids.get(member) ?? '';
/** Returns the current leader, the two followers and the Raft term of the real three-member etcd cluster. */
const readRoles = async () => {
  const statuses = await Promise.all(
    cluster.members.map(async (member) => ({ member, status: await member.client.status() })),
  );
  const leader = statuses.find(({ status }) => status.leaderId === status.memberId);
  const [followerA, followerB] = statuses.filter((entry) => entry !== leader);
  if (!leader || !followerA || !followerB) throw new Error('expected a leader and two followers');
  return {
    leader: leader.member,
    followerA: followerA.member,
    followerB: followerB.member,
    term: leader.status.raftTerm,
  };
};
/** Builds the member list as the health observer would report it. A member's lag is its index in the cluster. */
const observeMembers = async (overrides: (id: string) => Partial<Member> = () => ({})): Promise<Member[]> => {
  const { leader } = await readRoles();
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
    ...overrides(idOf(member)),
  }));
};
/** Builds the dependencies of one member's replica. Requests between replicas are direct function calls. */
const makeDeps = (
  member: TestMember,
  members: readonly Member[],
  overrides: Partial<LeadershipDeps> = {},
): LeadershipDeps => ({
  etcd: member.client,
  clock: systemClock,
  logger: silentLogger,
  members: () => members,
  recordEvent: (event) => void events.push(event),
  forwardToLeader: async (url, request, signal) => {
    requestedUrls.push(url);
    const leader = cluster.members.find(({ flags }) => url === `https://${flags.name}`);
    if (!leader) throw new AppError('DAEMON_UNREACHABLE', { message: 'no replica has this URL' });
    return transferLeadershipForPeer(
      makeDeps(leader, members),
      { peer: { memberName: member.flags.name }, request },
      signal,
    );
  },
  onChange: () => undefined,
  ...overrides,
});

describe('transferLeadership', () => {
  it('transfers to the best successor through a follower in one term, and the follower knows the new leader', async () => {
    const { leader, followerA, term } = await readRoles();
    const members = await observeMembers();
    const best = members
      .filter(({ isLeader }) => !isLeader)
      .sort((a, b) => (a.lagEntries ?? 0) - (b.lagEntries ?? 0))[0];
    const result = await transferLeadership(makeDeps(followerA, members), { to: null, reason: 'by alice' }, NEVER);
    expect(result).toEqual({ leaderId: best?.id, name: best?.name, tookMs: expect.any(Number) });
    const status = await followerA.client.status();
    expect([status.leaderId.toString(16), status.raftTerm]).toEqual([best?.id, term + 1n]);
    expect(requestedUrls).toEqual([`https://${leader.flags.name}`]);
    expect(events).toEqual([
      { type: 'leader.transferred', subject: best?.name, detail: `Transferred from ${leader.flags.name} (by alice)` },
    ]);
  });

  it('transfers to the specified member when called on the leader', async () => {
    const { leader, followerB } = await readRoles();
    const result = await transferLeadership(
      makeDeps(leader, await observeMembers()),
      { to: idOf(followerB), reason: 'by alice' },
      NEVER,
    );
    expect([result.leaderId, requestedUrls]).toEqual([idOf(followerB), []]);
    expect((await readRoles()).leader).toBe(followerB);
  });

  it('does nothing if the target is already the leader, or if the `from` member is not the leader', async () => {
    const { leader, followerA, followerB, term } = await readRoles();
    const members = await observeMembers();
    expect(
      await transferLeadership(makeDeps(followerA, members), { to: idOf(leader), reason: '' }, NEVER),
    ).toMatchObject({
      leaderId: idOf(leader),
      tookMs: 0,
    });
    expect(
      await transferLeadership(makeDeps(followerA, members), { to: null, from: idOf(followerB), reason: '' }, NEVER),
    ).toMatchObject({ leaderId: idOf(leader) });
    expect([(await readRoles()).term, events]).toEqual([term, []]);
  });

  it('does not transfer a second time if only the response was lost', async () => {
    const { followerA, term } = await readRoles();
    const members = await observeMembers();
    const deps = makeDeps(followerA, members);
    let lostResponses = 0;
    const forwardToLeader: LeadershipDeps['forwardToLeader'] = async (...call) => {
      await deps.forwardToLeader(...call);
      lostResponses += 1;
      throw new AppError('DAEMON_UNREACHABLE', { message: 'the connection broke' });
    };
    const result = await transferLeadership({ ...deps, forwardToLeader }, { to: null, reason: '' }, NEVER);
    const after = await readRoles();
    expect([result.leaderId, lostResponses, after.term]).toEqual([idOf(after.leader), 1, term + 1n]);
  });

  it('retries with the new leader if leadership changed during the request', async () => {
    const { leader, followerA, followerB } = await readRoles();
    const members = await observeMembers();
    const deps = makeDeps(followerA, members);
    let isFirstCall = true;
    const forwardToLeader: LeadershipDeps['forwardToLeader'] = async (...call) => {
      if (isFirstCall) await leader.client.moveLeader(BigInt(`0x${idOf(followerA)}`));
      isFirstCall = false;
      return deps.forwardToLeader(...call);
    };
    expect(
      (await transferLeadership({ ...deps, forwardToLeader }, { to: idOf(followerB), reason: '' }, NEVER)).leaderId,
    ).toBe(idOf(followerB));
    expect((await readRoles()).leader).toBe(followerB);
  });

  it('rejects a target that cannot become the leader, and changes nothing', async () => {
    const { leader, followerA, followerB, term } = await readRoles();
    const tryTransfer = async (to: string | null, overrides: (id: string) => Partial<Member>) =>
      transferLeadership(makeDeps(followerA, await observeMembers(overrides)), { to, reason: '' }, NEVER);
    const overrideFollowerB = (overrides: Partial<Member>) => (id: string) => (id === idOf(followerB) ? overrides : {});
    await expect(tryTransfer(idOf(followerB), overrideFollowerB({ role: 'learner' }))).rejects.toMatchObject({
      code: 'MEMBER_NOT_READY',
      message: expect.stringContaining('voter'),
    });
    await expect(tryTransfer(idOf(followerB), overrideFollowerB({ phase: 'unreachable' }))).rejects.toMatchObject({
      code: 'MEMBER_NOT_READY',
    });
    await expect(tryTransfer('ff', () => ({}))).rejects.toMatchObject({ code: 'MEMBER_NOT_FOUND' });
    await expect(
      tryTransfer(null, (id) => (id === idOf(leader) ? {} : { phase: 'unreachable' })),
    ).rejects.toMatchObject({
      code: 'MEMBER_NOT_READY',
    });
    await expect(tryTransfer(null, () => ({ replicaUrl: null }))).rejects.toMatchObject({ code: 'DAEMON_UNREACHABLE' });
    expect([(await readRoles()).term, events]).toEqual([term, []]);
  });

  it('requires the receiving replica to be the leader and the caller to be a voter', async () => {
    const { leader, followerA } = await readRoles();
    const members = await observeMembers();
    await expect(
      transferLocalLeadership(makeDeps(followerA, members), { to: null, reason: '' }, NEVER),
    ).rejects.toMatchObject({
      code: 'NO_LEADER',
      data: { leaderId: idOf(leader) },
    });
    const nonMemberRequest = { peer: { memberName: 'm9' }, request: { to: null, reason: '' } };
    await expect(transferLeadershipForPeer(makeDeps(leader, members), nonMemberRequest, NEVER)).rejects.toMatchObject({
      code: 'FORBIDDEN',
    });
  });
});

describe('removing the leader through a follower', () => {
  it('transfers leadership first, with one new term, no failed write and one event', async () => {
    const { leader, followerA, followerB, term } = await readRoles();
    const members = await observeMembers();
    const writing = new AbortController();
    const failed: unknown[] = [];
    let written = 0;
    const write = async (): Promise<void> => {
      while (!writing.signal.aborted) {
        const key = `w/${written}`;
        const then = [{ kind: 'put', key, value: new Uint8Array([1]) } as const];
        const result = await commit(
          { etcd: followerB.client },
          { compares: [{ kind: 'create-revision', key, equals: 0n }], then },
        ).catch((error) => error);
        if (result.ok !== true) failed.push(result);
        written += 1;
      }
    };
    const traffic = write();
    const store = createEventsStore(followerA.client);
    const deps = makeDeps(followerA, members);
    await removeMember(
      {
        etcd: followerA.client,
        removals: createRemovalsStore(followerA.client, store),
        clock: systemClock,
        logger: silentLogger,
        composeEvent: (event) => ({
          v: 1,
          id: '0123456789abcdef',
          event_src_id: 'x',
          at: 'now',
          subjectId: null,
          project: null,
          ...event,
        }),
        members: () => members,
        undoJoin: async () => 'undone',
        handOver: (request, signal) => transferLeadership(deps, { to: null, ...request }, signal),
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
    expect((await followerA.client.memberList()).map(({ name }) => name).sort()).toEqual(
      [followerA.flags.name, followerB.flags.name].sort(),
    );
    expect((await followerA.client.status()).raftTerm).toBe(term + 1n);
    expect((await store.page({ limit: 10 })).events).toMatchObject([
      { type: 'member.removed', subject: leader.flags.name },
    ]);
    expect(events.map(({ type, detail }) => [type, detail])).toEqual([
      ['leader.transferred', `Transferred from ${leader.flags.name} (${leader.flags.name} is being removed by alice)`],
    ]);
  });
});
