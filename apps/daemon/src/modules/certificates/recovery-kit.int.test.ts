// Tests recovery kit creation with real key files and a real etcd. The tests use a low scrypt cost for speed.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { RecoveryKit } from '@quorate/core/cluster-restore/recovery/kit';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { loadOrCreateClusterCa, writeClusterCa } from '@quorate/pki/ca-files';
import { addFormerCas } from '@quorate/pki/ca-trust';
import { loadOrCreateClusterKey, type StoredClusterKey } from '@quorate/pki/cluster-key';
import { decryptKit, encryptKit, parseKit } from '@quorate/pki/recovery-kit';
import { deriveSnapshotKey } from '@quorate/pki/snapshot-keys';
import type { ClusterCa } from '@quorate/pki/types';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createRecoveryKitService, type RecoveryKitDeps } from './recovery-kit';
import { createRecoveryKitStore, type RecoveryKitRecord } from './recovery-kit-store';

const OLD_CA = `sha256:${'0c'.repeat(32)}`;
const NEVER = new AbortController().signal;
const PASSPHRASE = 'five grey herons and a cat';
const cluster = {
  generation: 3,
  clusterToken: 'quorate',
  replicas: [{ name: 'n1', peerUrls: ['https://10.0.0.1:2380'], replicaUrl: null, publicUrl: null }],
};
const fastEncrypt: typeof encryptKit = (content, { passphrase }) => encryptKit(content, { passphrase, workFactor: 14 });
const makeRecord = (createdAtMs: number): RecoveryKitRecord => ({
  v: 1,
  createdAtMs,
  createdBy: 'ada',
  caFingerprint: 'sha256:aa',
  clusterKeyId: 'k',
  generation: 1,
});

let server: ServiceEtcd;
let directory: string;
let ca: ClusterCa;
let clusterKey: StoredClusterKey;
let files: RecoveryKitDeps['files'];
let nowMs = Date.parse('2026-11-21T03:00:00.000Z');
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.107.32' });
  directory = await mkdtemp(join(tmpdir(), 'quorate-kit-'));
  files = {
    ca: { certFile: join(directory, 'ca.crt'), keyFile: join(directory, 'ca.key') },
    clusterKeyFile: join(directory, 'cluster.key'),
  };
  ca = await loadOrCreateClusterCa(files.ca);
  clusterKey = await loadOrCreateClusterKey(files.clusterKeyFile);
  await addFormerCas(files.ca.certFile, [OLD_CA]);
});
afterAll(async () => {
  await server?.stop();
  await rm(directory, { recursive: true, force: true });
});

/** Creates a new service instance that knows only what is in etcd, as on another replica or after a restart. */
const createService = (overrides: Partial<RecoveryKitDeps> = {}) =>
  createRecoveryKitService({
    store: createRecoveryKitStore(server.client),
    clock: { now: () => nowMs },
    files,
    keys: () => ({ caFingerprint: ca.fingerprint, clusterKeyId: clusterKey.key.keyId }),
    cluster: () => cluster,
    storage: { readIdentity: async () => undefined, readConnection: async () => undefined },
    encrypt: fastEncrypt,
    ...overrides,
  });
const createKit = (service = createService(), passphrase = PASSPHRASE): Promise<RecoveryKit> =>
  service.create({ passphrase }, 'ada', NEVER);
beforeEach(() => {
  nowMs += 3_600_000;
});

describe('a recovery kit', () => {
  it("contains the voter's keys and the replica addresses, and is recorded in etcd", async () => {
    expect(await createService().state(NEVER)).toEqual({ last: null, problem: 'never' });
    const kit = await createKit();
    expect(kit).toMatchObject({
      clusterId: ca.clusterId,
      caFingerprint: ca.fingerprint,
      generation: 3,
      createdBy: 'ada',
    });
    expect(await decryptKit(await parseKit(kit.text, 'kit.age'), PASSPHRASE)).toEqual({
      v: 1,
      clusterId: ca.clusterId,
      caFingerprint: ca.fingerprint,
      createdAt: kit.createdAt,
      createdBy: 'ada',
      ...cluster,
      caCert: ca.certPem,
      caKey: ca.keyPem,
      clusterKey: clusterKey.text,
      backupIdentities: [deriveSnapshotKey(clusterKey.key).identity],
      formerCas: [OLD_CA],
    });
    const last = {
      createdAt: new Date(nowMs).toISOString(),
      createdBy: 'ada',
      caFingerprint: ca.fingerprint,
      clusterKeyId: clusterKey.key.keyId,
      generation: 3,
    };
    expect(await createService().state(NEVER)).toEqual({ last, problem: null });
  });

  it('is outdated after the CA or the cluster key changes', async () => {
    await createKit();
    const problem = async (keys: ReturnType<RecoveryKitDeps['keys']>) =>
      (await createService({ keys: () => keys }).state(NEVER)).problem;
    expect(await problem({ caFingerprint: 'sha256:bb', clusterKeyId: clusterKey.key.keyId })).toBe('older-ca');
    expect(await problem({ caFingerprint: ca.fingerprint, clusterKeyId: 'ffff000011112222' })).toBe('older-key');
    expect(await problem({ caFingerprint: ca.fingerprint, clusterKeyId: null })).toBeNull();
  });

  it('is outdated until it contains the connection of the replicated storage', async () => {
    const connection = { fsid: 'f', storagePool: 'ceph', cephPool: 'vms', monitors: ['10.0.0.1'], user: 'u', key: 'k' };
    const service = createService({
      storage: { readIdentity: async () => connection, readConnection: async () => connection },
    });
    await createKit();
    expect((await service.state(NEVER)).problem).toBe('older-storage');
    const { text } = await createKit(service);
    expect((await decryptKit(await parseKit(text, 'kit.age'), PASSPHRASE)).storage).toEqual(connection);
    expect((await service.state(NEVER)).problem).toBeNull();
  });

  it('rejects a weak passphrase and gives the reason', async () => {
    for (const [passphrase, reason] of [
      ['short', 'must have at least 12 characters, but has 5'],
      ['passwordpassword', 'is too common'],
      ['abcdeabcdeabcde', 'consists of a short repeated pattern'],
      ['aaaaaaaaaaaaaaaa', 'has fewer'],
    ] as const)
      await expect(createKit(createService(), passphrase)).rejects.toMatchObject({
        code: 'PASSWORD_REFUSED',
        message: expect.stringContaining(`the passphrase ${reason}`),
      });
  });

  it('is limited to one at a time and six in ten minutes', async () => {
    const service = createService();
    const both = await Promise.allSettled([createKit(service), createKit(service)]);
    expect(both.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
    for (let count = 0; count < 5; count += 1) await createKit(service);
    await expect(createKit(service)).rejects.toMatchObject({ code: 'RATE_LIMITED', data: { retryAfterSeconds: 600 } });
    nowMs += 600_001;
    await createKit(service);
  });

  it('cannot be created without the CA key or the cluster key', async () => {
    const otherFiles = {
      ca: { certFile: join(directory, 'other.crt'), keyFile: join(directory, 'other.key') },
      clusterKeyFile: join(directory, 'other.cluster'),
    };
    await expect(createKit(createService({ files: otherFiles }))).rejects.toMatchObject({ code: 'CA_KEY_MISSING' });
    await writeClusterCa(otherFiles.ca, { ...ca, keyPem: null });
    await expect(createKit(createService({ files: otherFiles }))).rejects.toMatchObject({ code: 'CA_KEY_MISSING' });
    await writeClusterCa(otherFiles.ca, ca);
    await expect(createKit(createService({ files: otherFiles }))).rejects.toMatchObject({
      code: 'CLUSTER_KEY_MISSING',
    });
  });
});

describe('the recovery kit record', () => {
  it('keeps the newest kit, regardless of the order of concurrent writes', async () => {
    const store = createRecoveryKitStore(server.client);
    await Promise.all([
      store.put(makeRecord(nowMs + 5)),
      store.put(makeRecord(nowMs + 9)),
      store.put(makeRecord(nowMs + 7)),
    ]);
    expect((await store.get())?.createdAtMs).toBe(nowMs + 9);
    await store.put(makeRecord(nowMs + 1));
    expect((await store.get())?.createdAtMs).toBe(nowMs + 9);
    nowMs += 10;
  });

  it('replaces a record that was written while the clock was ahead', async () => {
    const store = createRecoveryKitStore(server.client);
    await store.put(makeRecord(nowMs + 86_400_000));
    await store.put(makeRecord(nowMs));
    expect((await store.get())?.createdAtMs).toBe(nowMs);
  });
});
