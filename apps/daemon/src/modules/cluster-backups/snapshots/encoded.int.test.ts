// @module-tag extended
import { copyFile, mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import type { EncodingOptions } from '@quorate/core/cluster-backups/snapshots/encoding';
import type { Manifest } from '@quorate/core/cluster-backups/snapshots/manifest';
import { manifestFileName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { isVerified, type Verification } from '@quorate/core/cluster-backups/snapshots/verification';
import { decodeSnapshotFile } from '@quorate/etcd/decode-snapshot';
import { createSnapshotOpener } from '@quorate/etcd/open-snapshot';
import { findEtcdTool, testPath } from '@quorate/etcd/testing/etcd-binary';
import { sha256 } from '@quorate/etcd/testing/snapshot-fixtures';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createClusterKey, type StoredClusterKey } from '@quorate/pki/cluster-key';
import { createSnapshotKeys } from '@quorate/pki/snapshot-keys';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { validateRecord } from '../../../main/records';
import { createCaStore } from '../../certificates/ca-store';
import { listClusterSnapshots } from './backups';
import { pullCopies } from './pull-copies';
import { isSignedBy } from './snapshot-dir';
import { createBackupsStore } from './store';
import { takeSnapshot } from './take-snapshot';
import { makeCatalogRecord } from './testing/backup-fixtures';
import { createTestTakeDeps, readEtcdutlStatus } from './testing/snapshot-helpers';
import { openForPeer } from './transfers';
import { verifySnapshot } from './verify-snapshot';

const signal = new AbortController().signal;
const currentKey = createClusterKey();
const formerKey = createClusterKey();
const ENCODINGS: readonly EncodingOptions[] = [
  { compression: 'none', encryption: 'none' },
  { compression: 'gzip', encryption: 'none' },
  { compression: 'none', encryption: 'cluster-key' },
  { compression: 'gzip', encryption: 'cluster-key' },
];
const RECORDS = 200;
let etcd: TestEtcd;
let root: string;

const stored = (current: StoredClusterKey | null = currentKey, former: StoredClusterKey[] = []) => ({
  keys: createSnapshotKeys(async () => ({ current, former })),
  freeBytes: async () => 1e12,
});
const opener = (access = stored()) =>
  createSnapshotOpener({
    directory: join(root, 'opened'),
    tools: async () => ({ etcd: findEtcdTool('etcd'), etcdutl: findEtcdTool('etcdutl') }),
    path: testPath(),
    ...access,
    logger: silentLogger,
  });
const verify = (file: string, access = stored()): Promise<Verification> =>
  verifySnapshot(
    {
      validateRecord,
      open: opener(access).openVerified,
      keys: access.keys,
      clock: systemClock,
      clusterKey: currentKey.key,
      clusterId: 'c1',
      by: 'n1',
    },
    file,
    {
      signal,
    },
  );
const makeTakeDeps = (encoding: EncodingOptions, key: StoredClusterKey | null = currentKey) => ({
  ...createTestTakeDeps(etcd),
  clusterKey: () => key?.key ?? null,
  encoding,
});
const makeDir = async (name: string): Promise<string> => {
  const dir = join(root, name);
  await mkdir(dir, { recursive: true });
  return dir;
};
const take = (dir: string, encoding: EncodingOptions, key: StoredClusterKey | null = currentKey): Promise<Manifest> =>
  takeSnapshot(makeTakeDeps(encoding, key), { dir, origin: 'on-demand', bytesPerSecond: 0, signal });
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

describe.each(ENCODINGS)('a snapshot with compression $compression and encryption $encryption', (encoding) => {
  const isPlain = encoding.compression === 'none' && encoding.encryption === 'none';

  it('can be created, verified, opened, copied and decoded to a plain etcd snapshot', {
    timeout: 120_000,
  }, async () => {
    const dir = await makeDir(`${encoding.compression}-${encoding.encryption}`);
    const manifest = await take(dir, encoding);
    const file = join(dir, manifest.name);
    const bytes = await readFile(file);
    expect((await readdir(dir)).sort()).toEqual([manifest.name, manifestFileName(manifest.name)]);
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    expect([manifest.sizeBytes, manifest.sha256, isSignedBy(manifest, currentKey.key)]).toEqual([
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
      const { sha256: plainSha256, sizeBytes } = await decodeSnapshotFile(stored(), { file, to: plain }, signal);
      expect(manifest.encoding).toEqual({
        ...encoding,
        keyId: encoding.encryption === 'none' ? null : currentKey.key.keyId,
        plainSizeBytes: sizeBytes,
        plainSha256,
      });
    }
    expect(readEtcdutlStatus(plain).totalKey).toBeGreaterThanOrEqual(RECORDS);
    if (encoding.compression === 'gzip') expect(bytes.length).toBeLessThan((await stat(plain)).size / 5);
    if (encoding.compression === 'gzip' && encoding.encryption === 'none')
      expect(gunzipSync(bytes).equals(await readFile(plain))).toBe(true);

    await expectCopied(dir, manifest);
  });
});

/** Asserts that another replica can copy the snapshot byte for byte and verify it. */
const expectCopied = async (dir: string, manifest: Manifest): Promise<void> => {
  const targetDir = await makeDir(`${dir.slice(root.length + 1)}-there`);
  const store = createBackupsStore(etcd.client);
  await store.change({ replica: 'n1', name: manifest.name }, () => makeCatalogRecord(manifest), { signal });
  const getLineage = () => ({ clusterId: 'c1', generation: 2 });
  const replicas = () => ['n1', 'n2'].map((name) => ({ name, isReachable: true, isLeader: false }));
  const verified: string[] = [];
  const deps = {
    store,
    snapshots: (readSignal: AbortSignal) => listClusterSnapshots({ store, getLineage, replicas }, readSignal),
    fetch: async function* (_from: string, name: string) {
      yield* (await openForPeer(dir, name)).stream;
    },
    verify: async (name: string) => verified.push(name),
    dir: targetDir,
    replica: 'n2',
    retention: { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
    bytesPerSecond: 0,
    clock: systemClock,
    logger: silentLogger,
  };
  await pullCopies({ ...deps, requireMounted: async () => undefined }, signal);
  expect(verified).toEqual([manifest.name]);
  expect((await readFile(join(targetDir, manifest.name))).equals(await readFile(join(dir, manifest.name)))).toBe(true);
  expect(JSON.parse(await readFile(join(targetDir, manifestFileName(manifest.name)), 'utf8'))).toEqual(manifest);
  expect(isVerified(await verify(join(targetDir, manifest.name)))).toBe(true);
  for (const replica of ['n1', 'n2']) await store.change({ replica, name: manifest.name }, () => null, { signal });
};

describe('an encoded snapshot that is corrupt or has no usable key', () => {
  it('fails verification after a bit flip or a truncation', { timeout: 120_000 }, async () => {
    const dir = await makeDir('flipped');
    for (const encoding of ENCODINGS.slice(1)) {
      const { name } = await take(dir, encoding);
      const file = join(dir, name);
      const original = await readFile(file);
      const manifest = await readFile(join(dir, manifestFileName(name)));
      const headerEnd = encoding.encryption === 'none' ? 10 : original.indexOf('\n', original.indexOf('\n--- ') + 1);
      // Flip bits at the start, around the end of the header, in the middle, in the last chunk and in the last byte.
      for (const offset of [
        0,
        3,
        headerEnd - 5,
        headerEnd,
        headerEnd + 1,
        Math.floor(original.length / 2),
        original.length - 20,
        original.length - 1,
      ]) {
        const changed = Buffer.from(original);
        changed[offset] = (changed[offset] ?? 0) ^ 4;
        await writeFile(file, changed);
        await writeFile(join(dir, manifestFileName(name)), manifest);
        const verification = await verify(file);
        expect(isVerified(verification), `${JSON.stringify(encoding)} byte ${offset}`).toBe(false);
        expect(failed(verification)).toContain('sha256');
        // An encrypted file must also fail without its manifest. Plain gzip may pass, because it ignores some header
        // bytes.
        await rm(join(dir, manifestFileName(name)), { force: true });
        if (encoding.encryption !== 'none') expect(isVerified(await verify(file)), `alone, byte ${offset}`).toBe(false);
      }
      for (const length of [original.length - 1, Math.floor(original.length / 2), headerEnd]) {
        await writeFile(file, original.subarray(0, length));
        expect(isVerified(await verify(file)), `${length} bytes`).toBe(false);
      }
    }
  });

  it('fails verification and names the key if that key is unknown, and throws if there is no cluster key', async () => {
    const dir = await makeDir('keys');
    const { name, encoding } = await take(dir, { compression: 'gzip', encryption: 'cluster-key' }, formerKey);
    const file = join(dir, name);
    expect(encoding?.keyId).toBe(formerKey.key.keyId);
    const verification = await verify(file);
    // The signature cannot be checked without that key.
    expect(failed(verification)).toEqual(['decode']);
    expect(verification.checks[0]?.detail).toContain(`encrypted with cluster key ${formerKey.key.keyId}`);
    await expect(opener().openVerified(file, signal)).rejects.toMatchObject({ code: 'SNAPSHOT_KEY_UNKNOWN' });
    await expect(verify(file, stored(null))).rejects.toMatchObject({ code: 'CLUSTER_KEY_MISSING' });
    // The same key decrypts the file when it is installed as a former key.
    expect(failed(await verify(file, stored(currentKey, [formerKey])))).toEqual(['signature']);
    expect(await readdir(join(root, 'opened'))).toEqual([]);
  });

  it('is not created if encryption is enabled and there is no cluster key', async () => {
    const dir = await makeDir('none');
    await expect(take(dir, { compression: 'none', encryption: 'cluster-key' }, null)).rejects.toMatchObject({
      code: 'CLUSTER_KEY_MISSING',
    });
    expect(await readdir(dir)).toEqual([]);
  });
});
