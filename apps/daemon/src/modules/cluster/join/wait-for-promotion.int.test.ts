// Tests how a joining host reports progress and fetches keys. The host's etcd is a real learner or voter, and the
// cluster's replicas are two HTTPS servers with scripted responses.

import { setMaxListeners } from 'node:events';
import { AppError } from '@quorate/core/errors/app-error';
import type { ProgressResponse } from '@quorate/core/join/wire';
import type { EtcdClient, EtcdProcess } from '@quorate/etcd/api';
import { startTestCluster, type TestCluster } from '@quorate/etcd/testing/test-cluster';
import type { ReplicaClient } from '@quorate/host/replica-client';
import { createClusterKey } from '@quorate/pki/cluster-key';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createInstantClock, type InstantClock } from './testing/instant-clock';
import { makeJoinId } from './testing/join-fixtures';
import { createScriptedCluster, type ScriptedReplica } from './testing/scripted-cluster';
import { type FollowDeps, fetchCaKey, fetchClusterKey, followJoin } from './wait-for-promotion';

const NEVER = new AbortController().signal;
setMaxListeners(0, NEVER);
const JOIN_ID = makeJoinId(7);
const PROGRESS_ROUTE = `POST /v1/cluster/join/${JOIN_ID}/progress`;
const CA_KEY_ROUTE = 'POST /v1/replica/ca-key';

let etcd: TestCluster;
let voter: EtcdClient;
let learner: EtcdClient;
let replicaA: ScriptedReplica;
let replicaB: ScriptedReplica;
let client: ReplicaClient;
beforeAll(async () => {
  const [cluster] = await Promise.all([
    createScriptedCluster(),
    startTestCluster(['127.0.24.41'], ['127.0.24.42']).then((started) => (etcd = started)),
  ]);
  [replicaA, replicaB, client] = await Promise.all([
    cluster.replica('127.0.24.43'),
    cluster.replica('127.0.24.44'),
    cluster.client('n1'),
  ]);
  const joiningMember = await etcd.createJoiner('n1', '127.0.24.42');
  voter = etcd.members[0]?.client ?? joiningMember.client;
  await voter.memberAddLearner(joiningMember.flags.peerUrl);
  await joiningMember.start();
  learner = joiningMember.client;
});
afterAll(async () => {
  client?.close();
  await replicaA?.close();
  await replicaB?.close();
  await etcd?.stop();
});

let clock: InstantClock;
let lines: string[];
let failpoints: string[];
beforeEach(() => {
  replicaA.reset();
  replicaB.reset();
  clock = createInstantClock();
  lines = [];
  failpoints = [];
});

/** An etcd that has not opened its client port yet. */
const unavailableEtcd: Pick<EtcdClient, 'status'> = {
  status: () => Promise.reject(new AppError('ETCD_UNAVAILABLE', { message: 'not yet' })),
};
const deps = (overrides: Partial<FollowDeps> = {}): FollowDeps => ({
  client: () => client,
  urls: () => [replicaA.url, replicaB.url],
  etcd: unavailableEtcd,
  process: () => null,
  clock,
  failpoint: (point) => void failpoints.push(point),
  report: (line) => void lines.push(line),
  ...overrides,
});
const progress = (phase: ProgressResponse['phase'], overrides: Partial<ProgressResponse> = {}): ProgressResponse => ({
  phase,
  leaderIndex: '100',
  percent: null,
  etaSeconds: null,
  stallReason: null,
  undoneReason: null,
  ...overrides,
});
const rejectWith = (code: 'JOIN_NOT_ACTIVE' | 'FORBIDDEN') => () => new AppError(code, { message: 'not yours' });

describe('followJoin', () => {
  it('returns without sending a report if the local etcd is already a voter', async () => {
    await followJoin(deps({ etcd: voter }), JOIN_ID, NEVER);
    expect(replicaA.requests).toEqual([]);
  });

  it('reports the applied index, authenticated by its certificate, until it is promoted', async () => {
    replicaA.script((_request, count) => progress(count < 3 ? 'catching-up' : 'promoted'));
    await followJoin(deps({ etcd: learner }), JOIN_ID, NEVER);
    const { raftAppliedIndex } = await learner.status();
    expect(replicaA.requests.map(({ route, clientName }) => [route, clientName])).toEqual(
      [1, 2, 3].map(() => [PROGRESS_ROUTE, 'n1']),
    );
    expect(replicaA.requests[0]?.body).toEqual({
      phase: 'catching-up',
      appliedIndex: raftAppliedIndex.toString(),
      dbSizeBytes: expect.any(Number),
    });
  });

  it('reports the started phase until an applied index appears in the etcd log output', async () => {
    let seen: bigint | null = null;
    replicaA.script((_request, count) => {
      if (count === 2) seen = 2n ** 60n;
      return progress(count < 3 ? 'started' : 'promoted');
    });
    const process = (): EtcdProcess => ({ appliedIndexSeen: () => seen }) as EtcdProcess;
    await followJoin(deps({ process }), JOIN_ID, NEVER);
    expect(replicaA.requests.map(({ body }) => body)).toEqual([
      { phase: 'started', appliedIndex: null, dbSizeBytes: null },
      { phase: 'started', appliedIndex: null, dbSizeBytes: null },
      { phase: 'catching-up', appliedIndex: (2n ** 60n).toString(), dbSizeBytes: null },
    ]);
  });

  it.each(['catching-up', 'promoted'] as const)(
    'triggers the failpoints of all earlier phases if the first response is %s',
    async (first) => {
      replicaA.script((_request, count) => progress(count === 1 ? first : 'promoted'));
      await followJoin(deps(), JOIN_ID, NEVER);
      expect(failpoints).toEqual(['joiner:started', 'joiner:catching-up', 'joiner:promoted']);
    },
  );

  it('triggers each failpoint once and reports each whole percentage once', async () => {
    const script = [
      progress('started'),
      progress('catching-up', { percent: 10.2, etaSeconds: 12.2 }),
      progress('catching-up', { percent: 10.9 }),
      progress('catching-up', { percent: 99.5 }),
      progress('promoted', { percent: 100 }),
    ];
    replicaA.script((_request, count) => script[count - 1] ?? progress('promoted'));
    await followJoin(deps(), JOIN_ID, NEVER);
    expect(failpoints).toEqual(['joiner:started', 'joiner:catching-up', 'joiner:promoted']);
    expect(lines).toEqual(['catching up: 10%, about 13 s left', 'catching up: 99%', 'catching up: 100%']);
  });

  it('throws JOIN_ROLLED_BACK with the reason from the cluster', async () => {
    replicaA.script(() => progress('undone', { undoneReason: 'no progress for 300 s' }));
    await expect(followJoin(deps(), JOIN_ID, NEVER)).rejects.toMatchObject({
      code: 'JOIN_ROLLED_BACK',
      message: expect.stringContaining('no progress for 300 s'),
    });
  });

  it.each(['JOIN_NOT_ACTIVE', 'FORBIDDEN'] as const)('treats %s as a rollback', async (code) => {
    replicaA.script(rejectWith(code));
    await expect(followJoin(deps(), JOIN_ID, NEVER)).rejects.toMatchObject({ code: 'JOIN_ROLLED_BACK' });
  });

  it('tries the next replica while one is down, restarting or without quorum', async () => {
    const failures = [
      'cut',
      new AppError('STARTING', { message: 'a' }),
      new AppError('NO_QUORUM', { message: 'b' }),
      new AppError('UNAUTHENTICATED', { message: 'c' }),
    ] as const;
    replicaA.script((_request, count) => failures[count - 1] ?? 'cut');
    replicaB.script((_request, count) => progress(count < 4 ? 'catching-up' : 'promoted'));
    await followJoin(deps(), JOIN_ID, NEVER);
    expect([replicaA.requests.length, replicaB.requests.length]).toEqual([4, 4]);
  });

  it('keeps retrying while no replica responds, and rejects with the abort reason', async () => {
    const abort = new AbortController();
    const reason = new AppError('STOPPING', { message: 'stop' });
    replicaA.script((_request, count) => {
      if (count === 3) abort.abort(reason);
      return 'cut';
    });
    replicaB.script(() => 'cut');
    await expect(followJoin(deps(), JOIN_ID, abort.signal)).rejects.toBe(reason);
    expect(replicaA.requests).toHaveLength(3);
  });
});

describe('fetchCaKey', () => {
  it('retries until a replica has seen the promotion and returns the key', async () => {
    replicaA.script((_request, count) =>
      count < 3 ? new AppError('CONFLICT', { message: 'n1 is not a voter yet' }) : { keyPem: 'the key' },
    );
    replicaB.script(() => new AppError('CA_KEY_MISSING', { message: 'I do not hold it myself' }));
    expect(await fetchCaKey(deps(), NEVER)).toEqual({ keyPem: 'the key', clusterKey: null });
    expect(replicaA.requests.map(({ route, clientName }) => [route, clientName])).toEqual(
      [1, 2, 3].map(() => [CA_KEY_ROUTE, 'n1']),
    );
    expect(replicaB.requests).toHaveLength(3);
  });

  it('throws JOIN_ROLLED_BACK if the member was removed in the meantime', async () => {
    replicaA.script(rejectWith('FORBIDDEN'));
    await expect(fetchCaKey(deps(), NEVER)).rejects.toMatchObject({ code: 'JOIN_ROLLED_BACK' });
  });

  it('prefers a replica that also has the cluster key', async () => {
    replicaA.script(() => ({ keyPem: 'the key', clusterKey: null }));
    replicaB.script(() => ({ keyPem: 'the key', clusterKey: 'the cluster key' }));
    expect(await fetchCaKey(deps(), NEVER)).toEqual({ keyPem: 'the key', clusterKey: 'the cluster key' });
  });

  it('ignores a response that does not match the schema', async () => {
    replicaA.script(() => ({ key: 'misnamed' }));
    replicaB.script(() => ({ keyPem: 'the key' }));
    expect(await fetchCaKey(deps(), NEVER)).toMatchObject({ keyPem: 'the key' });
  });
});

describe('fetchClusterKey', () => {
  const expectedKey = createClusterKey();
  const otherKey = createClusterKey();
  const fetch = () => fetchClusterKey(deps(), expectedKey.key.keyId, NEVER);

  it('skips a key with a different ID', async () => {
    replicaA.script(() => ({ keyPem: 'the key', clusterKey: otherKey.text }));
    replicaB.script(() => ({ keyPem: 'the key', clusterKey: expectedKey.text }));
    expect((await fetch())?.text).toBe(expectedKey.text);
  });

  it('asks each replica once and then returns null', async () => {
    replicaA.script(() => 'cut');
    replicaB.script(() => ({ keyPem: 'the key' }));
    expect(await fetch()).toBeNull();
    expect([replicaA.requests.length, replicaB.requests.length]).toEqual([1, 1]);
  });

  it('rejects a corrupt key', async () => {
    replicaA.script(() => ({ keyPem: 'the key', clusterKey: expectedKey.text.slice(0, -1) }));
    await expect(fetch()).rejects.toMatchObject({
      code: 'CLUSTER_KEY_INVALID',
      message: expect.stringContaining(replicaA.url),
    });
  });
});
