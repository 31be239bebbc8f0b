// Tests the replica listener's handlers against a real single-member etcd, with a real CA. Handlers are called
// directly, without HTTP.

import { X509Certificate } from 'node:crypto';
import { toAppError } from '@quorate/core/errors/app-error';
import { CommitResponseSchema, PrepareResponseSchema, ReplicaStatusSchema } from '@quorate/core/join/wire';
import { createClusterClock } from '@quorate/kit/cluster-clock';
import { silentLogger } from '@quorate/kit/logger';
import { createClusterCa } from '@quorate/pki/ca';
import { identifyPeer, parseChain, publicKeySha256 } from '@quorate/pki/chain';
import { createCsr } from '@quorate/pki/csr';
import { generateKey } from '@quorate/pki/keys';
import type { ClusterCa, PeerIdentity } from '@quorate/pki/types';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createReplicaHandlers, type JoinReports } from './replica-handlers';
import {
  type AdmittingReplica,
  NEVER_ABORTED,
  prepareRequest,
  REPLICA_URLS,
  startAdmittingReplica,
} from './testing/admitting-replica';
import { makeJoiner } from './testing/join-fixtures';

const FROM = '127.0.24.200';
const TIMERS = { heartbeatMs: 100, electionMs: 1_000 };
const VERSIONS = { quorate: '0.1.0', etcd: '3.5.16' };

let replica: AdmittingReplica;
let fullCa: ClusterCa;
let key: { keyPem: string; publicKeyPem: string };
let otherKey: { keyPem: string };
beforeAll(async () => {
  [replica, fullCa, key, otherKey] = await Promise.all([
    startAdmittingReplica('127.0.24.71'),
    createClusterCa({ now: Date.now }),
    generateKey(),
    generateKey(),
  ]);
});
afterAll(() => replica?.server.stop());

let ca: ClusterCa;
let clusterKey: string | null;
let reports: JoinReports;
let hostNumber = 0;
let joiner = makeJoiner(0);
beforeEach(async () => {
  await replica.reset();
  ca = fullCa;
  clusterKey = 'the cluster key';
  reports = new Map();
  hostNumber += 1;
  joiner = makeJoiner(500 + hostNumber, {
    name: 'n1',
    publicKeySha256: publicKeySha256(key.keyPem),
    publicUrl: 'https://n1.example:8080',
  });
});

const handlers = () =>
  createReplicaHandlers(
    {
      etcd: replica.etcd,
      joins: replica.joins,
      tokens: replica.tokens,
      clock: createClusterClock(replica.clock),
      logger: silentLogger,
      recordEvent: () => undefined,
      failpoint: () => undefined,
      wakeMembership: () => undefined,
      self: () => ({ name: 'test', replicaUrl: REPLICA_URLS[0] ?? '', publicUrl: null }),
      ca: () => ca,
      clusterKeyText: () => clusterKey,
      generation: 3,
      generationSinceMs: 1_000,
      timers: TIMERS,
      versions: () => VERSIONS,
      replicaUrls: () => REPLICA_URLS,
      links: () => [],
      reclaim: () => null,
      leaderGap: () => null,
      disks: () => [],
      getEtcdFailure: () => null,
      etcdData: async () => null,
      programs: () => ({ isServing: true }),
      certificates: async () => [],
      view: () => ({ members: [], joins: [] }),
    },
    {
      clock: replica.clock,
      clusterToken: 'quorate-cluster',
      timers: TIMERS,
      versions: () => VERSIONS,
      isInContact: () => true,
      liveJoins: async () => [],
    },
    reports,
  );
/**
 * Creates a token and a reservation, bypassing the real checks. They would fail, because nothing listens at the joining
 * host's addresses.
 */
const reserveJoin = async () => {
  const { id, plaintext } = await replica.createToken();
  await replica.prepare(joiner, plaintext);
  return { id, plaintext };
};
const commit = async (plaintext: string, keyPem = key.keyPem) =>
  handlers().commit(
    { v: 1, token: plaintext, joiner, csrPem: await createCsr(keyPem, joiner.name) },
    FROM,
    NEVER_ABORTED,
  );
const outcomeOf = (attempt: Promise<unknown>) =>
  attempt.then(
    () => 'done',
    (error: unknown) => toAppError(error).code,
  );
const peer = (overrides: Partial<PeerIdentity> = {}): PeerIdentity => ({
  kind: 'replica',
  clusterId: fullCa.clusterId,
  generation: 3,
  memberName: 'n1',
  publicKeySha256: joiner.publicKeySha256,
  ...overrides,
});

describe('prepare', () => {
  it('returns the settings and check results of the cluster', async () => {
    const { plaintext } = await replica.createToken();
    const response = PrepareResponseSchema.parse(
      await handlers().prepare(prepareRequest(joiner, plaintext), FROM, NEVER_ABORTED),
    );
    expect(response).toMatchObject({
      clusterId: fullCa.clusterId,
      servedBy: 'test',
      timers: TIMERS,
      versions: VERSIONS,
      replicaUrls: REPLICA_URLS,
    });
    expect(response.peerUrls).toEqual([replica.server.flags.peerUrl]);
    expect(response.dbSizeBytes).toBeGreaterThan(0);
    expect(response.checks.filter(({ verdict }) => verdict === 'fail').map(({ id }) => id)).toEqual([
      'dial-back-peer',
      'dial-back-replica',
    ]);
  });
});

describe('commit', () => {
  it('returns the CA, three certificates for the key of the joining host, its member ID and the member list', async () => {
    const { plaintext } = await reserveJoin();
    const response = CommitResponseSchema.parse(await commit(plaintext));
    const { peerPem, replicaPem, serverPem } = response.certificates;
    for (const [kind, pem] of [
      ['peer', peerPem],
      ['replica', replicaPem],
      ['server', serverPem],
    ] as const)
      expect(identifyPeer(parseChain(pem), response.caCertPem)).toEqual(peer({ kind }));
    expect(response).toMatchObject({
      clusterId: fullCa.clusterId,
      generation: 3,
      generationSinceMs: 1_000,
      caCertPem: fullCa.certPem,
      replicaUrls: REPLICA_URLS,
    });
    expect(response.memberId).toBe((await replica.record(joiner)).value.memberId);
    expect(response.initialCluster).toBe(`test=${replica.server.flags.peerUrl},n1=${joiner.peerUrl}`);
  });

  it('issues certificates for every address of the joining host', async () => {
    const { plaintext } = await reserveJoin();
    const server = new X509Certificate((await commit(plaintext)).certificates.serverPem);
    expect(server.checkIP('127.0.24.200')).toBeDefined();
    expect(server.checkHost('n1.example')).toBeDefined();
  });

  it('returns no private key', async () => {
    const { plaintext } = await reserveJoin();
    expect(JSON.stringify(await commit(plaintext))).not.toContain('PRIVATE KEY');
  });

  it('returns the same member when retried', async () => {
    const { plaintext } = await reserveJoin();
    const firstResponse = await commit(plaintext);
    const secondResponse = await commit(plaintext);
    expect([secondResponse.memberId, secondResponse.initialCluster]).toEqual([
      firstResponse.memberId,
      firstResponse.initialCluster,
    ]);
  });

  it('does not consume the token if this replica lacks the CA key', async () => {
    const { id, plaintext } = await reserveJoin();
    ca = { ...fullCa, keyPem: null };
    expect(await outcomeOf(commit(plaintext))).toBe('CA_KEY_MISSING');
    expect((await replica.token(id)).uses).toEqual([]);
  });

  it('does not consume the token if the CSR is for a different key than the reservation', async () => {
    const { id, plaintext } = await reserveJoin();
    expect(await outcomeOf(commit(plaintext, otherKey.keyPem))).toBe('INVALID_INPUT');
    expect((await replica.token(id)).uses).toEqual([]);
    expect(await replica.learners()).toEqual([]);
  });
});

describe('progress and undo', () => {
  const report = (appliedIndex: string | null) =>
    handlers().progress(
      { joinId: joiner.joinId, request: { phase: 'catching-up', appliedIndex, dbSizeBytes: null }, peer: peer() },
      NEVER_ABORTED,
    );
  beforeEach(async () => {
    const { plaintext } = await reserveJoin();
    await commit(plaintext);
  });

  it('returns the percentage and remembers when the applied index last increased', async () => {
    const first = await report('1');
    expect(first).toMatchObject({ phase: 'catching-up', undoneReason: null });
    expect(first.percent).toBeGreaterThan(0);
    expect(first.percent).toBeLessThan(100);
    const reportedAtMs = replica.clock.now();
    expect(reports.get(joiner.joinId)).toMatchObject({ appliedIndex: 1n, atMs: reportedAtMs });
    await replica.clock.advance(1_000);
    await report('1');
    await report(null);
    expect(reports.get(joiner.joinId)).toMatchObject({ appliedIndex: 1n, atMs: reportedAtMs });
    await report('2');
    expect(reports.get(joiner.joinId)).toMatchObject({ appliedIndex: 2n, atMs: reportedAtMs + 1_000 });
  });

  it('returns the reason for a rollback and discards the cached report', async () => {
    await report('1');
    await replica.undo(joiner.joinId, 'evicted');
    expect(await report('2')).toMatchObject({ phase: 'undone', undoneReason: 'evicted' });
    expect(reports.size).toBe(0);
  });

  it('rolls the join back when the joining host aborts', async () => {
    const undoRequest = { joinId: joiner.joinId, reason: 'the disk is full', credential: { peer: peer() } };
    expect(await handlers().undo(undoRequest, NEVER_ABORTED)).toEqual({ phase: 'undone' });
    expect(await replica.learners()).toEqual([]);
  });
});

describe('caKey', () => {
  it('returns the CA key and the cluster key to a voter', async () => {
    expect(await handlers().caKey(peer({ memberName: 'test' }), NEVER_ABORTED)).toEqual({
      keyPem: fullCa.keyPem,
      clusterKey: 'the cluster key',
    });
  });

  it('returns only the CA key if this replica lacks the cluster key', async () => {
    clusterKey = null;
    expect(await handlers().caKey(peer({ memberName: 'test' }), NEVER_ABORTED)).toEqual({
      keyPem: fullCa.keyPem,
      clusterKey: null,
    });
  });

  it('rejects a caller that has a certificate but is not a member', async () => {
    expect(await outcomeOf(handlers().caKey(peer({ memberName: 'stranger' }), NEVER_ABORTED))).toBe('FORBIDDEN');
    await replica.etcd.memberAddLearner(joiner.peerUrl);
    expect(await outcomeOf(handlers().caKey(peer(), NEVER_ABORTED))).toBe('FORBIDDEN');
  });

  it('fails if this replica lacks the CA key', async () => {
    ca = { ...fullCa, keyPem: null };
    expect(await outcomeOf(handlers().caKey(peer({ memberName: 'test' }), NEVER_ABORTED))).toBe('CA_KEY_MISSING');
  });
});

describe('replica status', () => {
  it('reports the current status of the local etcd', async () => {
    const status = await replica.etcd.status();
    expect(ReplicaStatusSchema.parse(await handlers().replicaStatus())).toMatchObject({
      memberId: status.memberId.toString(16),
      leaderId: status.leaderId.toString(16),
      name: 'test',
      isLearner: false,
      generation: 3,
      hasCaKey: true,
      links: [],
    });
    ca = { ...fullCa, keyPem: null };
    expect((await handlers().replicaStatus()).hasCaKey).toBe(false);
  });

  it('serves its view of the cluster, which learners use', () => {
    expect(handlers().view()).toEqual({ members: [], joins: [] });
  });
});
