// Tests how old replicas learn of a recovery or a restore whose replicas they cannot reach. Three in-process replicas
// and a node's membership use real certificates. The tests run in order and share the cluster.

// @module-tag extended
import { cp, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createNodeMembership } from '@quorate/agent/node-membership';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { NODE_GENERATION_PATH, NodeGenerationSchema } from '@quorate/core/nodes/node-wire';
import { createReplicaClient } from '@quorate/host/replica-client';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createClusterCa } from '@quorate/pki/ca';
import { writeClusterCa } from '@quorate/pki/ca-files';
import { createClusterKey, saveClusterKey } from '@quorate/pki/cluster-key';
import { createLeaf } from '@quorate/pki/leaf';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import type { ClusterCa, KeyAndCert } from '@quorate/pki/types';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { runInProcess } from '../cli/testing/run-in-process';
import { readIdentity } from '../modules/cluster/supervisor/identity';
import { createLocalReplica, type LocalReplica, type Run, runEtcdctl } from './testing/local-replica';

const ADDRESSES = ['127.0.108.161', '127.0.108.162', '127.0.108.163'] as const;
const initial_cluster = ADDRESSES.map((address, index) => `n${index}=https://${address}:2380`).join(',');
const config = { etcd: { mode: 'bootstrap', initial_cluster }, membership: { promote_interval: '1h' } };
/** On this port, the recovered host can reach the old replicas, but they cannot reach it. */
const hiddenConfig = { ...config, replica: { address: `${ADDRESSES[0]}:8444` } };
/** The recovered host does not know this port. */
const movedConfig = { ...config, replica: { address: `${ADDRESSES[2]}:8444` } };
const options = { quorumLostMs: 2_000 };
const POLL = { timeout: 60_000, interval: 100 };
const TEST = { timeout: 180_000 };

const startedAtMs = Date.now();
const runs = new Map<LocalReplica, Run>();
let ca: ClusterCa;
let recovered: LocalReplica;
let first: LocalReplica;
let second: LocalReplica;
let revoked: Awaited<ReturnType<typeof createApiToken>>;
let valid: Awaited<ReturnType<typeof createApiToken>>;
/** The certificate that a node received from generation 2. */
let nodeLeaf: KeyAndCert;

const getUrl = ({ address }: LocalReplica): string => `https://${address}:8443`;
const serve = (...replicas: LocalReplica[]) =>
  Promise.all(replicas.map(async (replica) => runs.set(replica, await replica.serve(config, options))));
const serveMoved = async () => runs.set(second, await second.serve(movedConfig, options));
const stop = async (...replicas: LocalReplica[]): Promise<void> => {
  for (const replica of replicas) await runs.get(replica)?.stop();
};
const createApiToken = async (name: string) =>
  CreateApiTokenOutputSchema.parse(await recovered.call('mutation', 'access.tokens.create', { name, role: 'viewer' }));
const getStatus = async (replica: LocalReplica) =>
  ClusterStatusSchema.parse(await replica.call('query', 'cluster.status'));
const isReported = async (replica: LocalReplica): Promise<boolean> =>
  (await getStatus(replica)).healthChecks.some(({ code }) => code === 'NEWER_GENERATION_REPORTED');

/** Returns the HTTP status of a request with an API token, or 0 if the replica does not respond. */
const probe = async ({ address }: LocalReplica, { plaintext }: { readonly plaintext: string }): Promise<number> => {
  const headers = { authorization: `Bearer ${plaintext}` };
  const response = await fetch(`http://${address}:8080/v1/recovery`, { headers }).catch(() => null);
  await response?.arrayBuffer();
  return response?.status ?? 0;
};

const createNodeLeaf = (issuer: ClusterCa, generation: number, generationSinceMs: number) =>
  createLeaf(issuer, {
    kind: 'node',
    clusterId: issuer.clusterId,
    generation,
    generationSinceMs,
    memberName: 'node-1',
    hosts: [],
    nowMs: Date.now(),
  });

const present = async (replica: LocalReplica, { certPem: cert, keyPem: key }: KeyAndCert): Promise<void> => {
  const client = createReplicaClient({ ...pinnedTlsOptions(ca.certPem), cert, key });
  const request = { method: 'GET', path: NODE_GENERATION_PATH, schema: NodeGenerationSchema } as const;
  await client.call({ ...request, url: getUrl(replica) }).finally(client.close);
};

/** A short outage counts as a time with quorum, so the tests clear the old replicas' history instead of waiting. */
const clearQuorumHistory = () =>
  Promise.all([first, second].map(({ dataDir }) => writeFile(join(dataDir, 'quorum-history.json'), '')));

/** Recovers the cluster from `recovered` while the other replicas are stopped. */
const recover = async (generation: number): Promise<void> => {
  await stop(first, second);
  const input = { confirm: `n0-g${generation}`, acceptLoss: true };
  const start = () => recovered.call('mutation', 'recovery.start', input).catch(String);
  await expect.poll(start, POLL).toMatchObject({ recovery: { outcome: 'open' } });
  expect(await runs.get(recovered)?.end).toBe('restart');
  await serve(recovered);
};

const getCopyDir = ({ poolsDir }: LocalReplica): string => join(poolsDir, 'generation-1');
/** Starts all replicas with the data that they had before the first test. */
const resetCluster = async (): Promise<void> => {
  await stop(recovered, first, second);
  for (const replica of [recovered, first, second]) {
    await rm(replica.dataDir, { recursive: true });
    await cp(getCopyDir(replica), replica.dataDir, { recursive: true });
  }
  await serve(recovered, first, second);
};

const dismissOnSecond = async () => {
  await stop(second);
  const configFile = join(second.poolsDir, 'quorate.yaml');
  await writeFile(configFile, JSON.stringify({ data_dir: second.dataDir, etcd: { name: 'n2' } }));
  const result = await runInProcess('recover', 'dismiss', '--config', configFile);
  await serve(second);
  return result;
};

beforeAll(async () => {
  ca = await createClusterCa({ now: Date.now });
  const clusterKey = createClusterKey();
  recovered = await createLocalReplica(ADDRESSES[0], 'n0');
  first = await createLocalReplica(ADDRESSES[1], 'n1');
  second = await createLocalReplica(ADDRESSES[2], 'n2');
  for (const { dataDir } of [recovered, first, second]) {
    const dir = join(dataDir, 'ca');
    await mkdir(dir, { recursive: true });
    await writeClusterCa({ certFile: join(dir, 'cluster-ca.crt'), keyFile: join(dir, 'cluster-ca.key') }, ca);
    await saveClusterKey(join(dir, 'cluster.key'), clusterKey);
  }
  await serve(recovered, first, second);
  await recovered.call('mutation', 'access.init', { userName: 'ada', password: 'correct horse battery staple' });
  revoked = await createApiToken('leaked');
  valid = await createApiToken('monitoring');
  await stop(recovered, first, second);
  for (const replica of [recovered, first, second]) await cp(replica.dataDir, getCopyDir(replica), { recursive: true });
  await serve(recovered, first, second);
}, 180_000);
afterAll(async () => {
  for (const replica of [recovered, first, second]) await replica?.remove();
}, 60_000);

it('rejects credentials on all old replicas once a node of the new generation reaches one', TEST, async () => {
  await expect.poll(() => probe(second, valid), POLL).toBe(200);
  await recover(2);
  const sinceMs = (await readIdentity(recovered.dataDir))?.generationSinceMs ?? 0;
  nodeLeaf = await createNodeLeaf(ca, 2, sinceMs);
  await recovered.call('mutation', 'access.tokens.revoke', { id: revoked.token.id });
  await stop(recovered);
  await clearQuorumHistory();
  await serve(first, second);
  await present(first, await createNodeLeaf(await createClusterCa({ now: Date.now }), 2, sinceMs));
  await present(first, await createNodeLeaf(ca, 1, sinceMs));
  expect([await probe(first, revoked), await isReported(first)]).toEqual([200, false]);

  const stopping = new AbortController();
  onTestFinished(() => stopping.abort());
  const membership = createNodeMembership(
    { clock: systemClock, dir: recovered.poolsDir, logger: silentLogger, signal: stopping.signal },
    {
      ...nodeLeaf,
      v: 1,
      name: 'node-1',
      clusterId: ca.clusterId,
      generation: 1,
      trustPem: ca.certPem,
      replicaUrls: [getUrl(recovered), getUrl(first)],
    },
  );
  await membership.acceptGeneration(2);
  const clusterInfo = { replicaUrls: [getUrl(recovered)], trustPem: ca.certPem, caPem: ca.certPem, revokedSerials: [] };
  await membership.onClusterInfo(clusterInfo, () => Promise.reject(new Error('unreachable')));
  for (const replica of [first, second]) {
    await expect.poll(() => probe(replica, revoked), POLL).toBe(503);
    await expect.poll(() => isReported(replica), POLL).toBe(true);
    expect((await getStatus(replica)).quorum.hasQuorum).toBe(true);
  }
});

it('keeps rejecting credentials after all old replicas have restarted', TEST, async () => {
  await stop(first, second);
  await serve(first, second);
  expect([await probe(first, revoked), await probe(second, revoked)]).toEqual([503, 503]);
});

it('accepts credentials after a dismissal, and ignores a replayed certificate', TEST, async () => {
  await dismissOnSecond();
  for (const replica of [first, second]) await expect.poll(() => probe(replica, valid), POLL).toBe(200);
  await present(first, nodeLeaf);
  expect([await probe(first, valid), await isReported(first)]).toEqual([200, false]);
  expect(await first.call('query', 'recovery.plan')).toMatchObject({ toGeneration: 3 });
});

it('only reports a certificate from a time with quorum, until root dismisses its generation', TEST, async () => {
  await resetCluster();
  // One replica is down at that time, so only the others know that the cluster had quorum.
  await stop(second);
  await writeFile(join(second.dataDir, 'quorum-history.json'), '');
  const leaf = await createNodeLeaf(ca, 3, Date.now());
  await present(first, leaf);
  await serve(second);
  for (const replica of [first, second, recovered]) {
    await expect.poll(() => isReported(replica), POLL).toBe(true);
    expect(await probe(replica, valid)).toBe(200);
  }
  expect(await dismissOnSecond()).toMatchObject({ code: 0, stdout: expect.stringContaining('dismissed generation 3') });
  await present(first, leaf);
  for (const replica of [first, second, recovered]) await expect.poll(() => isReported(replica), POLL).toBe(false);
});

it('audits the dismissal once', TEST, async () => {
  await stop(second);
  await serve(second);
  const entry = { target: 'n2', actor: { name: 'root' }, input: expect.stringContaining('"generation":3') };
  expect(await first.call('query', 'audit.list', { action: 'recovery.dismiss' })).toMatchObject({ entries: [entry] });
});

it("ignores a higher generation that started before the replica's own generation", TEST, async () => {
  await recover(4);
  await present(recovered, await createNodeLeaf(ca, 5, startedAtMs));
  expect([await probe(recovered, valid), await isReported(recovered)]).toEqual([200, false]);
});

it('stops old replicas that the recovered host can reach, although they cannot reach it', TEST, async () => {
  await stop(recovered);
  await clearQuorumHistory();
  await serve(first, second);
  runs.set(recovered, await recovered.serve(hiddenConfig, options));
  for (const replica of [first, second]) {
    expect(await runs.get(replica)?.end).toMatchObject({ code: 'GENERATION_FENCED' });
    expect(await readFile(join(replica.dataDir, 'newer-generation.json'), 'utf8')).toContain(':8444');
  }
});

it('rejects credentials on an old replica whose only path to the recovery is a fenced replica', TEST, async () => {
  await resetCluster();
  await recover(2);
  await stop(recovered);
  await clearQuorumHistory();
  await Promise.all([serve(first), serveMoved()]);
  await expect.poll(async () => JSON.stringify(await getStatus(first)), POLL).toContain(`${second.address}:8444`);
  expect(await probe(second, valid)).toBe(200);
  runs.set(recovered, await recovered.serve(hiddenConfig, options));
  expect(await runs.get(first)?.end).toMatchObject({ code: 'GENERATION_FENCED' });
  await expect.poll(() => isReported(second), POLL).toBe(true);
  expect(await probe(second, valid)).toBe(503);
});

it('rejects credentials on an old replica whose only path to a restore is a fenced replica', TEST, async () => {
  await resetCluster();
  await stop(second);
  await serveMoved();
  await expect.poll(async () => JSON.stringify(await getStatus(first)), POLL).toContain(`${second.address}:8444`);
  const snapshot = join(recovered.poolsDir, 'snapshot.db');
  await runEtcdctl(recovered, 'snapshot', 'save', snapshot);
  await stop(recovered, first, second);
  await clearQuorumHistory();

  const { address, dataDir, poolsDir } = recovered;
  const configFile = join(poolsDir, 'quorate.yaml');
  const etcd = { name: 'n0', peer_url: `https://${address}:2380`, client_url: `https://${address}:2379` };
  await writeFile(configFile, JSON.stringify({ data_dir: dataDir, etcd }));
  const restored = await runInProcess('restore', '--from', snapshot, '--force', '--take-over', '--config', configFile);
  expect(restored).toMatchObject({ code: 0, stdout: expect.stringContaining('restored: generation 2') });
  // Like a new host, the restored host does not know the old replicas.
  await rm(join(dataDir, 'generation-evidence.json'));
  runs.set(recovered, await recovered.serve(hiddenConfig, options));
  await Promise.all([serve(first), serveMoved()]);
  expect(await probe(second, valid)).toBe(200);

  // Only one old replica knows the port of the restored host.
  await stop(first);
  const membersFile = join(first.dataDir, 'members.json');
  await writeFile(membersFile, (await readFile(membersFile, 'utf8')).replace(`${address}:8443`, `${address}:8444`));
  expect(await first.start(config, options).end).toMatchObject({ code: 'GENERATION_FENCED' });
  await expect.poll(() => isReported(second), POLL).toBe(true);
  expect([await probe(second, valid), await probe(recovered, valid)]).toEqual([503, 200]);
});
