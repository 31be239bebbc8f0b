// @module-tag extended
import { copyFile, mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import type { EncodingWish } from '@quorate/core/backup/encoding';
import type { Manifest } from '@quorate/core/backup/manifest';
import { manifestNameOf } from '@quorate/core/backup/snapshot-name';
import { isVerified, type Verification } from '@quorate/core/backup/verification';
import { decodeSnapshotFile } from '@quorate/etcd/decode-snapshot';
import { createSnapshotOpener } from '@quorate/etcd/open-snapshot';
import { findEtcdTool, testPath } from '@quorate/etcd/testing/etcd-binary';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { sha256 } from '@quorate/etcd/testing/stored';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createClusterKey, type StoredClusterKey } from '@quorate/pki/cluster-key';
import { createSnapshotKeys } from '@quorate/pki/snapshot-keys';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { formProblemOf } from '../../../main/records';
import { createCaStore } from '../../cluster/certificates/ca-store';
import { snapshotsNow } from './backups';
import { pullCopies } from './pull-copies';
import { isSignedBy } from './snapshot-dir';
import { createBackupsStore } from './store';
import { takeSnapshot } from './take-snapshot';
import { makeCatalogueRecord } from './testing/backup-fixtures';
import { takingFrom, upstreamStatus } from './testing/taking';
import { openForPeer } from './transfers';
import { verifySnapshot } from './verify-snapshot';

const signal = new AbortController().signal;
const now = createClusterKey();
const before = createClusterKey();
const WAYS: readonly EncodingWish[] = [
  { compression: 'none', encryption: 'none' },
  { compression: 'gzip', encryption: 'none' },
  { compression: 'none', encryption: 'cluster-key' },
  { compression: 'gzip', encryption: 'cluster-key' },
];
const RECORDS = 200;
let etcd: TestEtcd;
let root: string;

const stored = (current: StoredClusterKey | null = now, former: StoredClusterKey[] = []) => ({
  keys: createSnapshotKeys(async () => ({ current, former })),
  freeBytes: async () => 1e12,
});
const opener = (by = stored()) =>
  createSnapshotOpener({
    directory: join(root, 'opened'),
    tools: async () => ({ etcd: findEtcdTool('etcd'), etcdutl: findEtcdTool('etcdutl') }),
    path: testPath(),
    ...by,
    logger: silentLogger,
  });
const verify = (file: string, by = stored()): Promise<Verification> =>
  verifySnapshot(
    {
      formProblemOf,
      open: opener(by).openWhole,
      keys: by.keys,
      clock: systemClock,
      clusterKey: now.key,
      clusterId: 'c1',
      by: 'n1',
    },
    file,
    {
      signal,
    },
  );
const taking = (encoding: EncodingWish, key: StoredClusterKey | null = now) => ({
  ...takingFrom(etcd),
  clusterKey: () => key?.key ?? null,
  encoding,
});
const dirOf = async (name: string): Promise<string> => {
  const dir = join(root, name);
  await mkdir(dir, { recursive: true });
  return dir;
};
const take = (dir: string, encoding: EncodingWish, key: StoredClusterKey | null = now): Promise<Manifest> =>
  takeSnapshot(taking(encoding, key), { dir, origin: 'on-demand', bytesPerSecond: 0, signal });
const failed = ({ checks }: Verification) =>
  checks.filter(({ outcome }) => outcome === 'failed').map(({ check }) => check);

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'quorate-encoded-'));
  etcd = await startTestEtcd({ address: '127.0.104.2' });
  await createCaStore(etcd.client).create({ v: 1, certPem: 'pem', fingerprint: 'ff', clusterId: 'c1' });
  for (let i = 0; i < RECORDS; i += 1) {
    const value = new TextEncoder().encode(JSON.stringify({ v: 1, text: 'the same again '.repeat(400) }));
    await etcd.client.txn({ compares: [], then: [{ kind: 'put', key: `/theirs/${i}`, value }] });
  }
});
afterAll(async () => {
  await etcd?.stop();
  await rm(root, { recursive: true, force: true });
});

describe.each(WAYS)('a snapshot with compression $compression and encryption $encryption', (encoding) => {
  const isPlain = encoding.compression === 'none' && encoding.encryption === 'none';

  it('is taken, told of, verified, opened, copied, and decoded to what etcd wrote', { timeout: 120_000 }, async () => {
    const dir = await dirOf(`${encoding.compression}-${encoding.encryption}`);
    const manifest = await take(dir, encoding);
    const file = join(dir, manifest.name);
    const bytes = await readFile(file);
    expect((await readdir(dir)).sort()).toEqual([manifest.name, manifestNameOf(manifest.name)]);
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    expect([manifest.sizeBytes, manifest.sha256, isSignedBy(manifest, now.key)]).toEqual([
      bytes.length,
      sha256(bytes).toString('hex'),
      true,
    ]);
    expect(bytes.includes('the same again the same again')).toBe(isPlain);

    const verification = await verify(file);
    expect([failed(verification), isVerified(verification)]).toEqual([[], true]);
    expect(verification.checks[0]?.check).toBe(isPlain ? 'footer' : 'decode');

    const opened = await opener().open(file, signal);
    expect((await opened.client.range({ prefix: '/theirs/', keysOnly: true })).kvs).toHaveLength(RECORDS);
    await opened.close();
    expect(await readdir(join(root, 'opened'))).toEqual([]);

    const plain = join(root, `${encoding.compression}-${encoding.encryption}.db`);
    if (isPlain) {
      expect(manifest.encoding).toBeUndefined();
      await copyFile(file, plain);
    } else {
      const { sha256: held, sizeBytes } = await decodeSnapshotFile(stored(), { file, to: plain }, signal);
      expect(manifest.encoding).toEqual({
        ...encoding,
        keyId: encoding.encryption === 'none' ? null : now.key.keyId,
        plainSizeBytes: sizeBytes,
        plainSha256: held,
      });
    }
    expect(upstreamStatus(plain).totalKey).toBeGreaterThanOrEqual(RECORDS);
    if (encoding.compression === 'gzip') expect(bytes.length).toBeLessThan((await stat(plain)).size / 5);
    if (encoding.compression === 'gzip' && encoding.encryption === 'none')
      expect(gunzipSync(bytes).equals(await readFile(plain))).toBe(true);

    await expectCopied(dir, manifest);
  });
});

/** Another replica pulls the very file, and it is good there. */
const expectCopied = async (dir: string, manifest: Manifest): Promise<void> => {
  const there = await dirOf(`${dir.slice(root.length + 1)}-there`);
  const store = createBackupsStore(etcd.client);
  await store.change({ replica: 'n1', name: manifest.name }, () => makeCatalogueRecord(manifest), { signal });
  const view = () => ({ clusterId: 'c1', generation: 2 });
  const replicas = () => ['n1', 'n2'].map((name) => ({ name, isReachable: true, isLeader: false }));
  const verified: string[] = [];
  const deps = {
    store,
    snapshots: (by: AbortSignal) => snapshotsNow({ store, view, replicas }, by),
    fetch: async function* (_from: string, name: string) {
      yield* (await openForPeer(dir, name)).stream;
    },
    verify: async (name: string) => verified.push(name),
    dir: there,
    replica: 'n2',
    retention: { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
    bytesPerSecond: 0,
    clock: systemClock,
    logger: silentLogger,
  };
  await pullCopies({ ...deps, requireMounted: async () => undefined }, signal);
  expect(verified).toEqual([manifest.name]);
  expect((await readFile(join(there, manifest.name))).equals(await readFile(join(dir, manifest.name)))).toBe(true);
  expect(JSON.parse(await readFile(join(there, manifestNameOf(manifest.name)), 'utf8'))).toEqual(manifest);
  expect(isVerified(await verify(join(there, manifest.name)))).toBe(true);
  for (const replica of ['n1', 'n2']) await store.change({ replica, name: manifest.name }, () => null, { signal });
};

describe('an encoded snapshot that is not as it was taken', () => {
  it('is red for one bit changed anywhere in it, and for each truncation', { timeout: 120_000 }, async () => {
    const dir = await dirOf('flipped');
    for (const encoding of WAYS.slice(1)) {
      const { name } = await take(dir, encoding);
      const file = join(dir, name);
      const whole = await readFile(file);
      const manifest = await readFile(join(dir, manifestNameOf(name)));
      const line = encoding.encryption === 'none' ? 10 : whole.indexOf('\n');
      // First bytes, the line or the head of gzip, its end, the middle, the last chunk, the last byte.
      for (const at of [
        0,
        3,
        line - 5,
        line,
        line + 1,
        Math.floor(whole.length / 2),
        whole.length - 20,
        whole.length - 1,
      ]) {
        const changed = Buffer.from(whole);
        changed[at] = (changed[at] ?? 0) ^ 4;
        await writeFile(file, changed);
        await writeFile(join(dir, manifestNameOf(name)), manifest);
        const verification = await verify(file);
        expect(isVerified(verification), `${JSON.stringify(encoding)} byte ${at}`).toBe(false);
        expect(failed(verification)).toContain('sha256');
        // Without its manifest, as somebody else would find it: what it holds is proven by itself. Of gzip some bytes say nothing of the content.
        await rm(join(dir, manifestNameOf(name)), { force: true });
        if (encoding.encryption !== 'none') expect(isVerified(await verify(file)), `alone, byte ${at}`).toBe(false);
      }
      for (const length of [whole.length - 1, Math.floor(whole.length / 2), line]) {
        await writeFile(file, whole.subarray(0, length));
        expect(isVerified(await verify(file)), `${length} bytes`).toBe(false);
      }
    }
  });

  it('is red under a key that this cluster does not have, and says which; where no key is at hand it is no verdict', async () => {
    const dir = await dirOf('keys');
    const { name, encoding } = await take(dir, { compression: 'gzip', encryption: 'cluster-key' }, before);
    const file = join(dir, name);
    expect(encoding?.keyId).toBe(before.key.keyId);
    const verification = await verify(file);
    // Whose signature it has cannot be told without that key.
    expect(failed(verification)).toEqual(['decode']);
    expect(verification.checks[0]?.detail).toContain(`encrypted with cluster key ${before.key.keyId}`);
    await expect(opener().openWhole(file, signal)).rejects.toMatchObject({ code: 'SNAPSHOT_KEY_UNKNOWN' });
    await expect(verify(file, stored(null))).rejects.toMatchObject({ code: 'CLUSTER_KEY_MISSING' });
    // As a former key it opens what it has sealed.
    expect(failed(await verify(file, stored(now, [before])))).toEqual(['signature']);
    expect(await readdir(join(root, 'opened'))).toEqual([]);
  });

  it('is not taken at all where it shall be encrypted and there is no key', async () => {
    const dir = await dirOf('none');
    await expect(take(dir, { compression: 'none', encryption: 'cluster-key' }, null)).rejects.toMatchObject({
      code: 'CLUSTER_KEY_MISSING',
    });
    expect(await readdir(dir)).toEqual([]);
  });
});
