// Tests `verifySnapshot` on snapshots of a real etcd, which are restored with the real etcdutl.

import { mkdtemp, readdir, readFile, rename, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Manifest } from '@quorate/core/cluster-backups/snapshots/manifest';
import { isVerified, type Verification } from '@quorate/core/cluster-backups/snapshots/verification';
import { createSnapshotOpener } from '@quorate/etcd/open-snapshot';
import { findEtcdTool, testPath } from '@quorate/etcd/testing/etcd-binary';
import { etcdctl } from '@quorate/etcd/testing/etcdctl';
import { fakeDecodeDeps } from '@quorate/etcd/testing/snapshot-fixtures';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createClusterKey } from '@quorate/pki/cluster-key';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { validateRecord } from '../../../main/records';
import { createCaStore } from '../../certificates/ca-store';
import { signManifest } from './snapshot-dir';
import { takeSnapshot } from './take-snapshot';
import { createTestSnapshotStream } from './testing/snapshot-helpers';
import { type CheckResult, type VerifyDeps, verifySnapshot } from './verify-snapshot';

const signal = new AbortController().signal;
const clusterKey = createClusterKey().key;
const CLUSTER = { clusterId: '00000000000000aa', generation: 1, caFingerprint: 'sha256:ca', replica: 'a' };
let etcd: TestEtcd;
let directory: string;
let manifest: Manifest;
let originalBytes: Buffer;
let file: string;

const opened = () => join(directory, 'opened');
const deps = (overrides: Partial<VerifyDeps> = {}): VerifyDeps => {
  const tools = async () => ({ etcd: findEtcdTool('etcd'), etcdutl: findEtcdTool('etcdutl') });
  const { openVerified: openWhole } = createSnapshotOpener({
    directory: opened(),
    tools,
    path: testPath(),
    ...fakeDecodeDeps,
    logger: silentLogger,
  });
  return {
    validateRecord,
    open: openWhole,
    keys: fakeDecodeDeps.keys,
    clock: systemClock,
    clusterKey,
    clusterId: CLUSTER.clusterId,
    by: 'a',
    ...overrides,
  };
};
const verify = (path = file, overrides: Partial<VerifyDeps> = {}): Promise<Verification> =>
  verifySnapshot(deps(overrides), path, { signal });
const outcomes = ({ checks }: Verification) => Object.fromEntries(checks.map(({ check, outcome }) => [check, outcome]));
const failed = ({ checks }: Verification) =>
  checks.filter(({ outcome }) => outcome === 'failed').map(({ check }) => check);
const put = (key: string, value: unknown) =>
  etcd.client.txn({
    compares: [],
    then: [{ kind: 'put', key, value: new TextEncoder().encode(JSON.stringify(value)) }],
  });
const take = () =>
  takeSnapshot(
    {
      requireMounted: async () => undefined,
      etcd: etcd.client,
      stream: createTestSnapshotStream(etcd),
      clock: systemClock,
      clusterKey: () => clusterKey,
      of: () => CLUSTER,
      quorateVersion: '0.5.0',
    },
    { dir: directory, origin: 'on-demand', bytesPerSecond: 0, signal },
  );

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-verify-'));
  etcd = await startTestEtcd({ address: '127.0.82.3' });
  await createCaStore(etcd.client).create({
    v: 1,
    certPem: 'pem',
    fingerprint: CLUSTER.caFingerprint,
    clusterId: CLUSTER.clusterId,
  });
  for (let i = 0; i < 300; i += 1) await put(`/quorate/v1/jobs/limits/q${i}`, { v: 1 });
  for (let i = 0; i < 20; i += 1) await put(`/theirs/${i}`, i);
  manifest = await take();
  file = join(directory, manifest.name);
  originalBytes = await readFile(file);
});
beforeEach(async () => {
  await writeFile(file, originalBytes);
  await writeFile(`${file}.json`, JSON.stringify(manifest));
});
afterAll(async () => {
  await etcd?.stop();
  await rm(directory, { recursive: true, force: true });
});

describe('a backup of an unsupported version', () => {
  const unsupported = { code: 'UPGRADE_UNSUPPORTED', message: expect.stringContaining('Quorate 0.4.0') };

  it('is rejected because of its manifest', async () => {
    await writeFile(`${file}.json`, JSON.stringify({ versions: { quorate: '0.4.0' } }));
    await expect(verify()).rejects.toMatchObject(unsupported);
    expect((await readFile(file)).equals(originalBytes)).toBe(true);
  });

  it('is rejected because of its replica records if it has no manifest', async () => {
    const key = '/quorate/v1/replicas/1a';
    await put(key, { v: 1, quorateVersion: '0.4.0' });
    const old = join(directory, (await take()).name);
    await etcd.client.txn({ compares: [], then: [{ kind: 'delete', key }] });
    await rm(`${old}.json`);
    await expect(verify(old)).rejects.toMatchObject(unsupported);
    await rm(old);
  });
});

describe('an intact snapshot', () => {
  it('passes all checks in order and reports its contents', async () => {
    const results: CheckResult[] = [];
    const progress: number[] = [];
    const verification = await verifySnapshot(deps(), file, {
      signal,
      onCheck: (one) => results.push(one),
      onProgress: ({ percent }) => progress.push(percent),
    });
    expect(verification.checks.map(({ check, outcome }) => `${check} ${outcome}`)).toEqual(
      ['footer', 'sha256', 'manifest', 'signature', 'restore', 'revision', 'keys', 'ca', 'records'].map(
        (check) => `${check} passed`,
      ),
    );
    expect(isVerified(verification)).toBe(true);
    expect(verification.found).toMatchObject({
      revision: manifest.revision,
      keys: { ca: 1, jobs: 300, other: 20 },
      caFingerprint: CLUSTER.caFingerprint,
    });
    expect(verification.restoreMs).toBeGreaterThan(0);
    expect(results.map(({ check }) => check)).toEqual(verification.checks.map(({ check }) => check));
    expect(progress).toEqual(progress.toSorted((one, other) => one - other));
    expect(progress.at(-1)).toBe(100);
    expect(await readdir(opened())).toEqual([]);
  });

  it('passes if records were written while it was created', async () => {
    const earlier = signManifest(
      { ...manifest, revision: String(BigInt(manifest.revision ?? 0) - 5n), keys: { ca: 1, jobs: 300, other: 15 } },
      clusterKey,
    );
    await writeFile(`${file}.json`, JSON.stringify(earlier));
    expect(failed(await verify())).toEqual([]);
  });
});

describe('a modified file', () => {
  it.each([0, 100, 4_096, 9_000, 20_000])(
    'fails the footer and checksum checks if byte %i is changed',
    async (offset) => {
      const changed = Buffer.from(originalBytes);
      changed[offset] = (changed[offset] ?? 0) ^ 0x10;
      await writeFile(file, changed);
      const verification = await verify();
      expect(failed(verification)).toEqual(['footer', 'sha256']);
      expect([isVerified(verification), verification.found, verification.restoreMs]).toEqual([false, null, null]);
    },
  );

  it('fails the footer check if a byte of the footer is changed', async () => {
    for (const offsetFromEnd of [1, 16, 32]) {
      const changed = Buffer.from(originalBytes);
      changed[originalBytes.length - offsetFromEnd] = (changed[originalBytes.length - offsetFromEnd] ?? 0) ^ 1;
      await writeFile(file, changed);
      expect(failed(await verify())).toContain('footer');
    }
  });

  it.each([1, 32, 512, 10_000])('fails the footer check if its last %i bytes are missing', async (bytes) => {
    await truncate(file, originalBytes.length - bytes);
    expect(failed(await verify())).toContain('footer');
  });

  it('fails the checksum check if it is a different valid snapshot', async () => {
    const name = join(directory, 'other.db');
    etcdctl(etcd.flags, 'put', '/theirs/more', '1');
    etcdctl(etcd.flags, 'snapshot', 'save', name);
    await rename(name, file);
    expect(failed(await verify())).toEqual(['sha256']);
  });
});

describe('a modified manifest', () => {
  const withManifest = async (
    overrides: Partial<Manifest>,
    key: typeof clusterKey | null = clusterKey,
  ): Promise<Verification> => {
    await writeFile(
      `${file}.json`,
      JSON.stringify(key === null ? { ...manifest, ...overrides } : signManifest({ ...manifest, ...overrides }, key)),
    );
    return verify();
  };

  it('fails the signature check', async () => {
    expect(failed(await withManifest({ origin: 'safety' }, null))).toEqual(['signature']);
    expect(failed(await withManifest({}, createClusterKey().key))).toEqual(['signature']);
  });

  it('fails the checks for the revision, record counts or CA that it misstates', async () => {
    expect(failed(await withManifest({ revision: '999999' }))).toContain('revision');
    expect(failed(await withManifest({ keys: { ca: 1, jobs: 301, other: 20 } }))).toEqual(['keys']);
    expect(failed(await withManifest({ cluster: { ...CLUSTER, memberId: '1', caFingerprint: 'sha256:no' } }))).toEqual([
      'ca',
    ]);
  });

  it('fails the manifest check if it is unreadable', async () => {
    await writeFile(`${file}.json`, '{');
    expect(failed(await verify())).toEqual(['manifest']);
  });

  it('skips the signature check without a cluster key or in another cluster', async () => {
    expect(outcomes(await verify(file, { clusterKey: null }))).toMatchObject({
      signature: 'skipped',
      records: 'passed',
    });
    expect(
      outcomes(await verify(file, { clusterId: '00000000000000bb', clusterKey: createClusterKey().key })),
    ).toMatchObject({ signature: 'skipped' });
  });
});

describe('the restored data', () => {
  it('fails the records check and names the unreadable records', async () => {
    await put('/quorate/v1/access/users/x', { v: 1, nonsense: true });
    const bad = await take();
    const verification = await verify(join(directory, bad.name));
    expect(failed(verification)).toEqual(['records']);
    expect(verification.checks.at(-1)?.detail).toContain('/quorate/v1/access/users/x');
    etcdctl(etcd.flags, 'del', '/quorate/v1/access/users/x');
  });

  it('includes keys whose lease expires right after the restore', async () => {
    const lease = await etcd.client.leaseGrant(2);
    await etcd.client.txn({
      compares: [],
      then: [{ kind: 'put', key: '/theirs/leased', value: new Uint8Array([1]), lease }],
    });
    const leased = await take();
    expect(failed(await verify(join(directory, leased.name)))).toEqual([]);
    // The lease may have expired by now.
    await etcd.client.leaseRevoke(lease).catch(() => undefined);
  });
});

describe('a snapshot that Quorate did not create', () => {
  it('is restored and read, and the manifest checks are skipped', async () => {
    const name = join(directory, 'foreign.db');
    etcdctl(etcd.flags, 'snapshot', 'save', name);
    const verification = await verify(name);
    expect(outcomes(verification)).toEqual({
      footer: 'passed',
      sha256: 'skipped',
      manifest: 'skipped',
      signature: 'skipped',
      restore: 'passed',
      revision: 'skipped',
      keys: 'skipped',
      ca: 'skipped',
      records: 'passed',
    });
    expect(isVerified(verification)).toBe(true);
  });
});

describe('a verification that cannot run', () => {
  it('throws instead of reporting the snapshot as corrupt', async () => {
    const tools = async () => ({ etcd: findEtcdTool('etcd'), etcdutl: findEtcdTool('etcdutl') });
    const full = createSnapshotOpener({
      directory: opened(),
      tools,
      path: testPath(),
      ...fakeDecodeDeps,
      freeBytes: async () => 1,
      logger: silentLogger,
    });
    await expect(verify(file, { open: full.openVerified })).rejects.toMatchObject({ code: 'NO_SPACE' });
    await expect(verify(join(directory, 'none.db'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });
});
