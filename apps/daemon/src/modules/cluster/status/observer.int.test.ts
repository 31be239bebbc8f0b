// Tests the observer against a real etcd with one voter and one learner. A scripted HTTPS server plays the other
// replica.

import { setMaxListeners } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';
import { startTestCluster, type TestCluster } from '@quorate/etcd/testing/test-cluster';
import type { TestMember } from '@quorate/etcd/testing/test-member';
import type { ReplicaClient } from '@quorate/host/replica-client';
import { createClusterClock } from '@quorate/kit/cluster-clock';
import { createFakeClock, type FakeClock } from '@quorate/kit/testing/fake-clock';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { createDutiesStore } from '../definitions/duties';
import { createReplicasStore } from '../definitions/replica';
import { createJoinsStore } from '../join/store';
import { makeJoin, makeJoiner, NOON_MS } from '../join/testing/join-fixtures';
import { createScriptedCluster, type ScriptedReplica } from '../join/testing/scripted-cluster';
import { createJoinTokensStore } from '../join/tokens-store';
import { type CachedMember, readMemberCache } from './member-cache';
import { createObserver, type Observer, type ObserverDeps } from './observer';
import { makeFacts, makeMember, makePeerReport } from './testing/fake-facts';

const NEVER = new AbortController().signal;
setMaxListeners(0, NEVER);
const STATUS = 'GET /v1/replica/status';

let cluster: TestCluster;
let etcd: EtcdClient;
let learner: TestMember;
let learnerId = '';
let selfId = '';
let peer: ScriptedReplica;
let client: ReplicaClient;
let dataDir: string;
beforeAll(async () => {
  const [scripted, started] = await Promise.all([
    createScriptedCluster(),
    startTestCluster(['127.0.24.121'], ['127.0.24.122']),
  ]);
  cluster = started;
  [peer, client, dataDir, learner] = await Promise.all([
    scripted.replica('127.0.24.123'),
    scripted.client('m0'),
    mkdtemp(join(tmpdir(), 'quorate-observer-')),
    cluster.createJoiner('n1', '127.0.24.122'),
  ]);
  etcd = cluster.members[0]?.client ?? learner.client;
  selfId = (await etcd.status()).memberId.toString(16);
  learnerId = (await etcd.memberAddLearner(learner.flags.peerUrl)).id.toString(16);
});
afterAll(async () => {
  client?.close();
  await peer?.close();
  await cluster?.stop();
  await rm(dataDir, { recursive: true, force: true });
});

let clock: FakeClock;
beforeEach(async () => {
  peer.reset();
  clock = createFakeClock(NOON_MS);
  for (const { key } of (await etcd.range({ prefix: '/quorate/v1/', keysOnly: true })).kvs)
    await etcd.txn({ compares: [], then: [{ kind: 'delete', key }] });
});

type Overrides = {
  etcd?: Pick<EtcdClient, 'status' | 'memberList'>;
  client?: ReplicaClient;
  memberId?: string;
  cachedMembers?: readonly CachedMember[];
  resolveListeners?: ObserverDeps['resolveListeners'];
};
const createTestObserver = (overrides: Overrides = {}): Observer => {
  const { self, ...facts } = makeFacts();
  const tokens = createJoinTokensStore(etcd);
  return createObserver(
    {
      etcd: overrides.etcd ?? etcd,
      joins: createJoinsStore(etcd, tokens),
      replicas: createReplicasStore(etcd),
      duties: createDutiesStore(etcd),
      client: () => overrides.client ?? client,
      clock: createClusterClock(clock),
      dataDir,
      resolveListeners: overrides.resolveListeners ?? ((_id, record) => record),
      externalFacts: () => ({
        ...facts,
        self: { ...self, memberId: overrides.memberId ?? selfId, name: 'm0', replicaUrl: 'https://127.0.24.121:8443' },
      }),
    },
    overrides.cachedMembers ?? [],
  );
};
const joins = () => createJoinsStore(etcd, createJoinTokensStore(etcd));
/** Writes the join record for the learner that etcd lists. */
const writeJoin = (overrides: Parameters<typeof makeJoin>[1] = {}) =>
  joins().reserve(
    makeJoin(1, {
      phase: 'learner-added',
      admittedAtMs: NOON_MS,
      memberId: learnerId,
      joiner: makeJoiner(1, { replicaUrl: peer.url }),
      ...overrides,
    }),
    null,
  );
const peerStatus = (overrides = {}) =>
  makePeerReport(
    learnerId,
    {},
    { memberId: learnerId, name: 'n1', isLearner: true, raftAppliedIndex: '5', ...overrides },
  )[1].status;
const findLearner = ({ members }: ClusterStatus) => members.find(({ id }) => id === learnerId);

describe('polling the cluster', () => {
  it('reads members from etcd, addresses from replica records and joins from join records', async () => {
    await writeJoin();
    const observer = createTestObserver();
    await observer.poll(NEVER);
    const status = observer.feed.get();
    expect(status.members.map(({ id, name, role, replicaUrl }) => ({ id, name, role, replicaUrl }))).toEqual([
      { id: selfId, name: 'm0', role: 'voter', replicaUrl: 'https://127.0.24.121:8443' },
      { id: learnerId, name: 'n1', role: 'learner', replicaUrl: peer.url },
    ]);
    expect(status).toMatchObject({
      leaderId: selfId,
      joins: [{ name: 'n1', phase: 'learner-added', memberId: learnerId }],
    });
    expect(observer.etcdStatus()?.memberId.toString(16)).toBe(selfId);
  });

  it('caches the members on disk', async () => {
    await writeJoin();
    const observer = createTestObserver();
    await observer.poll(NEVER);
    expect(await readMemberCache(dataDir)).toEqual(observer.members());
    expect(observer.members()).toHaveLength(2);
  });

  it('prefers the addresses in the replica record to those in the join record', async () => {
    await writeJoin();
    await createReplicasStore(etcd).save({
      v: 1,
      memberId: learnerId,
      name: 'n1',
      replicaUrl: `${peer.url}/`,
      publicUrl: 'https://console.example',
      quorateVersion: '0.1.0',
      etcdVersion: '3.5.16',
      generation: 1,
      updatedAtMs: NOON_MS,
    });
    const observer = createTestObserver();
    await observer.poll(NEVER);
    expect(findLearner(observer.feed.get())).toMatchObject({
      replicaUrl: `${peer.url}/`,
      publicUrl: 'https://console.example',
    });
  });

  it('reports unreadable records as a health check', async () => {
    await etcd.txn({
      compares: [],
      then: [{ kind: 'put', key: '/quorate/v1/joins/broken', value: new Uint8Array([1]) }],
    });
    const observer = createTestObserver();
    await observer.poll(NEVER);
    expect(observer.feed.get().healthChecks.map(({ code }) => code)).toContain('RECORD_UNREADABLE');
  });

  it('reports a rolled-back join for an hour', async () => {
    await writeJoin({ phase: 'undone', memberId: null, undoneReason: 'gave up', updatedAtMs: NOON_MS });
    const observer = createTestObserver();
    await observer.poll(NEVER);
    expect(
      observer.feed
        .get()
        .healthChecks.map(({ title }) => title)
        .join(),
    ).toContain('was rolled back');
    await clock.advance(3_600_000);
    await observer.poll(NEVER);
    expect(
      observer.feed
        .get()
        .healthChecks.map(({ title }) => title)
        .join(),
    ).not.toContain('was rolled back');
  });

  it('rejects with the abort reason and leaves the status unchanged', async () => {
    const reason = new AppError('STOPPING', { message: 'stop' });
    const observer = createTestObserver();
    const before = observer.feed.get();
    await expect(observer.poll(AbortSignal.abort(reason))).rejects.toBe(reason);
    expect(observer.feed.get()).toBe(before);
  });
});

describe('polling other replicas', () => {
  beforeEach(() => writeJoin());

  it("requests their status with this replica's certificate", async () => {
    peer.script(() => peerStatus());
    const observer = createTestObserver();
    await observer.poll(NEVER);
    expect(peer.requests).toMatchObject([{ route: STATUS, clientName: 'm0' }]);
    expect(observer.getPeerReport(learnerId)).toMatchObject({
      isFresh: true,
      atMs: NOON_MS,
      status: { raftAppliedIndex: '5' },
    });
    expect(findLearner(observer.feed.get())).toMatchObject({
      phase: 'catching-up',
      raftAppliedIndex: '5',
      join: { percent: expect.any(Number) },
    });
  });

  it('keeps the last report, marked as not fresh, when a replica stops responding', async () => {
    peer.script((_request, count) => (count === 1 ? peerStatus() : 'cut'));
    const observer = createTestObserver();
    await observer.poll(NEVER);
    for (let polls = 0; polls < 5; polls += 1) {
      await clock.advance(2_000);
      await observer.poll(NEVER);
    }
    expect(observer.getPeerReport(learnerId)).toMatchObject({ isFresh: false, atMs: NOON_MS });
    expect(findLearner(observer.feed.get())?.phase).toBe('stalled');
  });

  it('ignores a response from a different member at the same address', async () => {
    peer.script(() => peerStatus({ memberId: 'abc' }));
    const observer = createTestObserver();
    await observer.poll(NEVER);
    expect(observer.getPeerReport(learnerId)).toBeNull();
  });

  it('estimates the remaining time of a join from consecutive polls', async () => {
    peer.script((_request, count) => peerStatus({ raftAppliedIndex: String(count) }));
    const observer = createTestObserver();
    await observer.poll(NEVER);
    await clock.advance(1_000);
    await observer.poll(NEVER);
    const { raftAppliedIndex = 0n } = observer.etcdStatus() ?? {};
    expect(observer.feed.get().joins[0]?.etaSeconds).toBe(Number(raftAppliedIndex) - 2);
  });

  it('does not let a hanging replica block the poll', async () => {
    const call = vi.fn(() => new Promise<never>(() => undefined));
    await createTestObserver({ client: { ...client, call } }).poll(NEVER);
    expect(call).toHaveBeenCalled();
  });
});

describe('the poll interval', () => {
  it('is longer while the cluster is idle and nobody views the status', async () => {
    const memberList: EtcdClient['memberList'] = async (call) =>
      (await etcd.memberList(call)).filter(({ isLearner }) => !isLearner);
    const observer = createTestObserver({ etcd: { status: etcd.status, memberList } });
    expect(observer.nextPollDelayMs()).toBe(1_000);
    const pollAndGetDelay = async (): Promise<number> => {
      await observer.poll(NEVER);
      return observer.nextPollDelayMs();
    };
    // The applied index may keep advancing briefly after a write.
    await expect.poll(pollAndGetDelay, { timeout: 10_000 }).toBe(2_000);
    observer.markViewed();
    expect(observer.nextPollDelayMs()).toBe(1_000);
    await clock.advance(11_000);
    expect(observer.nextPollDelayMs()).toBe(2_000);
  });

  it('is shortened so that a silent member becomes unreachable on time', async () => {
    await writeJoin();
    peer.script((_request, count) => (count === 1 ? peerStatus() : 'cut'));
    const observer = createTestObserver();
    await observer.poll(NEVER);
    await clock.advance(2_500);
    await observer.poll(NEVER);
    expect(observer.nextPollDelayMs()).toBe(500);
  });
});

describe('the feed of changes', () => {
  it('stands still while the cluster is idle, and changes after a write', async () => {
    const memberList: EtcdClient['memberList'] = async (call) =>
      (await etcd.memberList(call)).filter(({ isLearner }) => !isLearner);
    const observer = createTestObserver({ etcd: { status: etcd.status, memberList } });
    const pollChanges = async (): Promise<boolean> => {
      const before = observer.changes.get();
      await observer.poll(NEVER);
      return observer.changes.get() !== before;
    };
    await expect.poll(pollChanges, { timeout: 10_000 }).toBe(false);
    await etcd.txn({ compares: [], then: [{ kind: 'put', key: '/unrelated', value: new Uint8Array(1) }] });
    expect(await pollChanges()).toBe(true);
  });

  it('keeps changing while a member does not respond', async () => {
    await writeJoin();
    peer.script(() => 'cut');
    const observer = createTestObserver();
    for (let poll = 0; poll < 4; poll += 1) await observer.poll(NEVER);
    expect(observer.changes.get()).toBe(4);
  });
});

const getEtcdStats = (observer: Observer): unknown => {
  const { dbSizeBytes, raftAppliedIndex } = observer.etcdStatus() ?? {};
  return { dbSizeBytes, raftAppliedIndex };
};

describe('the status feed', () => {
  it('publishes only every five seconds while nothing but the time changes', async () => {
    const observer = createTestObserver();
    // The etcd status may still change between two polls shortly after a write, which correctly publishes an update.
    // The check is therefore retried.
    const expectNoUpdate = async (): Promise<void> => {
      await observer.poll(NEVER);
      const first = observer.feed.get();
      const stats = getEtcdStats(observer);
      await clock.advance(1_000);
      await observer.poll(NEVER);
      expect(getEtcdStats(observer)).toEqual(stats);
      expect(observer.feed.get()).toBe(first);
    };
    await expect
      .poll(async () => await expectNoUpdate().then(() => 'quiet', String), { timeout: 10_000 })
      .toBe('quiet');
    const polledAt = clock.now();
    await clock.advance(5_000);
    await observer.poll(NEVER);
    expect(observer.feed.get().observedAt).toBe(new Date(polledAt + 5_000).toISOString());
  });

  it('publishes a change immediately', async () => {
    const observer = createTestObserver();
    await observer.poll(NEVER);
    await writeJoin();
    await observer.poll(NEVER);
    expect(observer.feed.get().joins).toHaveLength(1);
  });
});

describe('a replica whose etcd does not respond', () => {
  const unavailableEtcd = {
    status: () => Promise.reject(new AppError('ETCD_UNAVAILABLE', { message: 'no' })),
    memberList: () => Promise.reject(new AppError('ETCD_UNAVAILABLE', { message: 'no' })),
  };

  it('still shows and polls the cached members', async () => {
    peer.script(() => peerStatus({ memberId: 'b', isLearner: false, leaderId: 'b' }));
    const cachedMembers = [makeMember(selfId, { name: 'm0' }), makeMember('b', { replicaUrl: peer.url })];
    const observer = createTestObserver({ etcd: unavailableEtcd, cachedMembers });
    expect(observer.feed.get().members).toHaveLength(2);
    await observer.poll(NEVER);
    expect(observer.feed.get()).toMatchObject({ leaderId: 'b', quorum: { voters: 2, reachable: 1 } });
    expect(observer.etcdStatus()).toBeNull();
  });
});

describe('a learner', () => {
  beforeAll(() => learner.start());

  it('fetches the members and joins from a voter, because its own etcd serves neither', async () => {
    const view = {
      members: [
        makeMember(selfId, { name: 'm0', replicaUrl: peer.url }),
        makeMember(learnerId, { name: 'n1', role: 'learner' }),
      ],
      joins: [makeJoin(1, { memberId: learnerId, phase: 'catching-up', admittedAtMs: NOON_MS })],
    };
    peer.script(({ route }) =>
      route === STATUS ? peerStatus({ memberId: selfId, isLearner: false, leaderId: selfId }) : view,
    );
    const observer = createTestObserver({
      etcd: learner.client,
      memberId: learnerId,
      cachedMembers: [makeMember(selfId, { replicaUrl: peer.url })],
    });
    await observer.poll(NEVER);
    const status = observer.feed.get();
    expect(status).toMatchObject({ servedBy: { role: 'learner' }, leaderId: selfId, joins: [{ name: 'n1' }] });
    expect(status.members.map(({ name }) => name)).toEqual(['m0', 'n1']);
    expect(observer.view()).toMatchObject({ members: view.members, joins: view.joins });
  });

  it('keeps its cached members while no voter responds', async () => {
    peer.script(() => 'cut');
    const observer = createTestObserver({
      etcd: learner.client,
      memberId: learnerId,
      cachedMembers: [makeMember(selfId, { replicaUrl: peer.url })],
    });
    await observer.poll(NEVER);
    expect(observer.members()).toHaveLength(1);
  });
});
