import { X509Certificate } from 'node:crypto';
import { cp, mkdtemp, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClusterCa } from '@quorate/pki/ca';
import { writeClusterCa } from '@quorate/pki/ca-files';
import { identifyPeer, parseChain } from '@quorate/pki/chain';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { readIdentity, writeIdentity } from './identity';
import { type MemberSettings, type PreparedMember, prepareMember } from './prepare-member';
import type { ReplicaUrls } from './urls';

const URLS: ReplicaUrls = {
  peer: 'https://127.0.24.200:2380',
  listenPeer: 'https://127.0.24.200:2380',
  client: 'https://127.0.24.200:2379',
  replica: 'https://replica.example:8443',
  public: null,
  virtual: [],
};

/** A data directory that is prepared for its first start. It is created once, because generating keys is slow. */
let prepared: string;
let dataDir: string;
beforeAll(async () => {
  prepared = await mkdtemp(join(tmpdir(), 'quorate-prepared-'));
  dataDir = prepared;
  await prepareFirstStart();
}, 30_000);
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-prepare-'));
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));
afterAll(() => rm(prepared, { recursive: true, force: true }));

/** Copies the prepared data directory into the data directory of the current test. */
const copyPrepared = () => cp(prepared, dataDir, { recursive: true });
const settings = (overrides: Partial<MemberSettings> = {}): MemberSettings => ({
  dataDir,
  etcdDir: join(dataDir, 'etcd'),
  caFiles: { certFile: join(dataDir, 'ca', 'cluster-ca.crt'), keyFile: join(dataDir, 'ca', 'cluster-ca.key') },
  clusterKeyFile: join(dataDir, 'ca', 'cluster.key'),
  name: 'n1',
  clusterToken: 'quorate-cluster',
  initialCluster: null,
  binary: '/usr/bin/etcd',
  etcdVersion: '3.6.17',
  timers: { heartbeatMs: 100, electionMs: 1_000 },
  quotaBackendBytes: 1,
  urls: URLS,
  ...overrides,
});
const prepareFirstStart = (overrides: Partial<MemberSettings> = {}) =>
  prepareMember(settings(overrides), { kind: 'new-single' }, null);
const prepareResume = (overrides: Partial<MemberSettings> = {}) =>
  prepareMember(settings(overrides), { kind: 'resume', modeIgnored: false }, null);
const readPeerChain = async ({ pkiDir }: { readonly pkiDir: string }) =>
  parseChain(await readFile(join(pkiDir, 'peer.crt'), 'utf8'));
const readCertificate = async (prepared: PreparedMember, name: string) =>
  new X509Certificate(await readFile(join(prepared.pkiDir, name)));

describe('a new single-member cluster', () => {
  it('writes a CA, certificates for every address and an identity to disk', async () => {
    const prepared = await prepareFirstStart();
    expect(identifyPeer(await readPeerChain(prepared), prepared.ca.certPem)).toMatchObject({
      kind: 'peer',
      memberName: 'n1',
      generation: 1,
    });
    expect((await readCertificate(prepared, 'server.crt')).checkHost('replica.example')).toBeDefined();
    expect(await readIdentity(dataDir)).toEqual({
      v: 1,
      clusterId: prepared.ca.clusterId,
      memberName: 'n1',
      generation: 1,
      generationSinceMs: null,
      peerUrl: URLS.peer,
      joinId: null,
      hasServed: false,
      servedBy: null,
    });
    for (const file of ['identity.json', 'ca/cluster-ca.key', 'pki/peer.key'])
      expect((await stat(join(dataDir, file))).mode & 0o777).toBe(0o600);
  });

  it('lists only itself as the initial cluster and accepts only peers of its generation', async () => {
    await copyPrepared();
    const { flags, ca } = await prepareFirstStart();
    expect(flags).toMatchObject({
      initialCluster: `n1=${URLS.peer}`,
      initialClusterState: 'new',
      dataDir: join(dataDir, 'etcd'),
    });
    expect(flags.peer.allowedCn).toBe(`quorate-${ca.clusterId}-g1`);
  });

  it('uses a separate CA for etcd client certificates', async () => {
    await copyPrepared();
    const { client, ca } = await prepareFirstStart();
    expect(client.caPem).not.toBe(ca.certPem);
    const clientCert = new X509Certificate(client.certPem);
    expect(clientCert.verify(new X509Certificate(client.caPem).publicKey)).toBe(true);
    expect(clientCert.verify(new X509Certificate(ca.certPem).publicKey)).toBe(false);
  });

  it('keeps the CA and the certificates when a failed first start is retried', async () => {
    await copyPrepared();
    const firstResult = await prepareFirstStart();
    const secondResult = await prepareFirstStart();
    expect(secondResult.ca.fingerprint).toBe(firstResult.ca.fingerprint);
    expect(secondResult.client).toEqual(firstResult.client);
    expect(await readFile(secondResult.flags.peer.certFile, 'utf8')).toBe(
      await readFile(firstResult.flags.peer.certFile, 'utf8'),
    );
  });
});

describe('a member with data', () => {
  beforeEach(copyPrepared);

  it('keeps the generation, the join ID and hasServed in its identity', async () => {
    const { identity } = await prepareFirstStart();
    await writeIdentity(dataDir, { ...identity, generation: 4, joinId: 'a'.repeat(32), hasServed: true });
    const prepared = await prepareResume();
    expect(prepared.identity).toMatchObject({ generation: 4, joinId: 'a'.repeat(32), hasServed: true });
    expect(prepared.flags.peer.allowedCn).toBe(`quorate-${prepared.ca.clusterId}-g4`);
    expect(identifyPeer(await readPeerChain(prepared), prepared.ca.certPem)).toMatchObject({ generation: 4 });
  });

  it('fails instead of creating a new CA if the CA is missing', async () => {
    await rm(join(dataDir, 'ca'), { recursive: true });
    await expect(prepareResume()).rejects.toMatchObject({
      code: 'CA_MISSING',
      message: expect.stringContaining('cluster-ca.crt'),
    });
  });

  it('rejects the CA of another cluster and names both cluster IDs', async () => {
    const { ca } = await prepareFirstStart();
    const foreignCa = await createClusterCa({ now: Date.now });
    await writeClusterCa(settings().caFiles, foreignCa);
    await expect(prepareResume()).rejects.toMatchObject({
      code: 'CA_DIVERGED',
      message: expect.stringMatching(new RegExp(`cluster ${ca.clusterId}.*cluster ${foreignCa.clusterId}`)),
    });
  });

  it('gets new certificates with the same keys when its addresses change', async () => {
    const before = await prepareFirstStart();
    const key = await readFile(before.flags.peer.keyFile, 'utf8');
    const prepared = await prepareResume({
      urls: { ...URLS, peer: 'https://127.0.24.201:2380', listenPeer: 'https://127.0.24.201:2380' },
    });
    expect((await readCertificate(prepared, 'peer.crt')).checkIP('127.0.24.201')).toBeDefined();
    expect(await readFile(prepared.flags.peer.keyFile, 'utf8')).toBe(key);
    expect(prepared.flags.peerUrl).toBe('https://127.0.24.201:2380');
  });

  it('fails and names the file if a certificate is missing and cannot be reissued', async () => {
    await rm(join(dataDir, 'ca', 'cluster-ca.key'));
    await expect(prepareResume()).resolves.toBeDefined();
    await rm(join(dataDir, 'pki', 'peer.crt'));
    await expect(prepareResume()).rejects.toMatchObject({
      code: 'CERT_INVALID',
      data: { file: join(dataDir, 'pki', 'peer.crt') },
    });
  });
});

describe('first start in bootstrap or join mode', () => {
  it('uses the configured member list in bootstrap mode and never creates a CA', async () => {
    const initialCluster = `n1=${URLS.peer},n2=https://127.0.24.201:2380`;
    await expect(prepareMember(settings({ initialCluster }), { kind: 'new-bootstrap' }, null)).rejects.toMatchObject({
      code: 'CA_MISSING',
    });
    await copyPrepared();
    const { flags } = await prepareMember(settings({ initialCluster }), { kind: 'new-bootstrap' }, null);
    expect(flags).toMatchObject({ initialCluster, initialClusterState: 'new' });
  });

  it('uses the member list of the existing cluster when joining', async () => {
    await copyPrepared();
    const joined = `n0=https://127.0.24.199:2380,n1=${URLS.peer}`;
    const { flags } = await prepareMember(settings(), { kind: 'join' }, joined);
    expect(flags).toMatchObject({ initialCluster: joined, initialClusterState: 'existing' });
  });
});
