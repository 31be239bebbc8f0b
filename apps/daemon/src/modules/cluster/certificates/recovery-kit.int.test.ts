import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { RecoveryKit } from '@quorate/core/recovery/kit';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import type { ClusterCa } from '@quorate/pki/api';
import { loadOrCreateClusterCa, writeClusterCa } from '@quorate/pki/ca-files';
import { addFormerCas } from '@quorate/pki/ca-trust';
import { loadOrCreateClusterKey, type StoredClusterKey } from '@quorate/pki/cluster-key';
import { openKit, sealKit } from '@quorate/pki/recovery-kit';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createRecoveryKits, type RecoveryKitDeps } from './recovery-kit';
import { createRecoveryKitStore, type RecoveryKitRow } from './recovery-kit-store';

const OLD_CA = `sha256:${'0c'.repeat(32)}`;
const NEVER = new AbortController().signal;
const PASSPHRASE = 'five grey herons and a cat';
const cluster = {
  generation: 3,
  clusterToken: 'quorate',
  replicas: [{ name: 'n1', peerUrls: ['https://10.0.0.1:2380'], replicaUrl: null, publicUrl: null }],
};
const seal: typeof sealKit = (content, head, { passphrase }) =>
  sealKit(content, head, { passphrase, cost: { ln: 14, r: 8, p: 1 } });
const row = (createdAtMs: number): RecoveryKitRow => ({
  v: 1,
  createdAtMs,
  createdBy: 'ada',
  caFingerprint: 'sha256:aa',
  clusterKeyId: 'k',
  generation: 1,
});

let server: TestEtcd;
let directory: string;
let ca: ClusterCa;
let clusterKey: StoredClusterKey;
let files: RecoveryKitDeps['files'];
let nowMs = Date.parse('2026-11-21T03:00:00.000Z');
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.107.32' });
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

/** As on another replica, or after a restart: it knows what etcd holds. */
const kits = (part: Partial<RecoveryKitDeps> = {}) =>
  createRecoveryKits({
    store: createRecoveryKitStore(server.client),
    clock: { now: () => nowMs },
    files,
    keys: () => ({ caFingerprint: ca.fingerprint, clusterKeyId: clusterKey.key.keyId }),
    cluster: () => cluster,
    seal,
    ...part,
  });
const make = (from = kits(), passphrase = PASSPHRASE): Promise<RecoveryKit> =>
  from.create({ passphrase }, 'ada', NEVER);
beforeEach(() => {
  nowMs += 3_600_000;
});

describe('a recovery kit', () => {
  it('holds the files of a voter and where the replicas are; everybody knows then that it was made', async () => {
    expect(await kits().state(NEVER)).toEqual({ last: null, problem: 'never' });
    const kit = await make();
    expect(kit).toMatchObject({
      clusterId: ca.clusterId,
      caFingerprint: ca.fingerprint,
      generation: 3,
      createdBy: 'ada',
    });
    expect(await openKit(kit, PASSPHRASE)).toEqual({
      v: 1,
      clusterId: ca.clusterId,
      ...cluster,
      caCert: ca.certPem,
      caKey: ca.keyPem,
      clusterKey: clusterKey.text,
      formerCas: [OLD_CA],
    });
    const last = {
      createdAt: new Date(nowMs).toISOString(),
      createdBy: 'ada',
      caFingerprint: ca.fingerprint,
      clusterKeyId: clusterKey.key.keyId,
      generation: 3,
    };
    expect(await kits().state(NEVER)).toEqual({ last, problem: null });
  });

  it('is out of date when CA or cluster key are others since', async () => {
    await make();
    const problem = async (keys: ReturnType<RecoveryKitDeps['keys']>) =>
      (await kits({ keys: () => keys }).state(NEVER)).problem;
    expect(await problem({ caFingerprint: 'sha256:bb', clusterKeyId: clusterKey.key.keyId })).toBe('older-ca');
    expect(await problem({ caFingerprint: ca.fingerprint, clusterKeyId: 'ffff000011112222' })).toBe('older-key');
    expect(await problem({ caFingerprint: ca.fingerprint, clusterKeyId: null })).toBeNull();
  });

  it('wants a passphrase that is not guessed first, and says why', async () => {
    for (const [passphrase, why] of [
      ['short', 'must have at least 12 characters, but has 5'],
      ['passwordpassword', 'is too common'],
      ['abcdeabcdeabcde', 'consists of a short repeated pattern'],
      ['aaaaaaaaaaaaaaaa', 'has fewer'],
    ] as const)
      await expect(make(kits(), passphrase)).rejects.toMatchObject({
        code: 'PASSWORD_REFUSED',
        message: expect.stringContaining(`the passphrase ${why}`),
      });
  });

  it('is made one at a time, and six in ten minutes', async () => {
    const one = kits();
    const both = await Promise.allSettled([make(one), make(one)]);
    expect(both.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
    for (let at = 0; at < 5; at += 1) await make(one);
    await expect(make(one)).rejects.toMatchObject({ code: 'RATE_LIMITED', data: { retryAfterSeconds: 600 } });
    nowMs += 600_001;
    await make(one);
  });

  it('is not made where the key of the CA or the cluster key is missing', async () => {
    const other = {
      ca: { certFile: join(directory, 'other.crt'), keyFile: join(directory, 'other.key') },
      clusterKeyFile: join(directory, 'other.cluster'),
    };
    await expect(make(kits({ files: other }))).rejects.toMatchObject({ code: 'CA_KEY_MISSING' });
    await writeClusterCa(other.ca, { ...ca, keyPem: null });
    await expect(make(kits({ files: other }))).rejects.toMatchObject({ code: 'CA_KEY_MISSING' });
    await writeClusterCa(other.ca, ca);
    await expect(make(kits({ files: other }))).rejects.toMatchObject({ code: 'CLUSTER_KEY_MISSING' });
  });
});

describe('what is known of the newest kit', () => {
  it('is that of the newest, in whatever order two replicas write it', async () => {
    const store = createRecoveryKitStore(server.client);
    await Promise.all([store.put(row(nowMs + 5)), store.put(row(nowMs + 9)), store.put(row(nowMs + 7))]);
    expect((await store.get())?.createdAtMs).toBe(nowMs + 9);
    await store.put(row(nowMs + 1));
    expect((await store.get())?.createdAtMs).toBe(nowMs + 9);
    nowMs += 10;
  });
});
