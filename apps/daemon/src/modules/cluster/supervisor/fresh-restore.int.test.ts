// Tests restoring a snapshot onto a host, with real etcd and etcdutl binaries. All tests share one snapshot, and each
// test gets a new data directory.

import { copyFile, mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { formatTime } from '@quorate/core/text/format';
import { startPrivateEtcd } from '@quorate/etcd/private-etcd';
import { findEtcdTool, testPath } from '@quorate/etcd/testing/etcd-binary';
import { etcdctl } from '@quorate/etcd/testing/etcdctl';
import { ENCODINGS, encodeToBuffer, fakeDecodeDeps } from '@quorate/etcd/testing/snapshot-fixtures';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { loadOrCreateClusterCa } from '@quorate/pki/ca-files';
import { createClusterKey, loadOrCreateClusterKey } from '@quorate/pki/cluster-key';
import type { ClusterCa } from '@quorate/pki/types';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createCaStore } from '../../certificates/ca-store';
import { createClusterKeyStore } from '../../certificates/cluster-key-store';
import { createReplicasStore } from '../definitions/replica';
import { type FreshRestoreDeps, finishRestore, hasData, type RestorePaths, restoreFresh } from './fresh-restore';
import { readIdentity, writeIdentity } from './identity';
import type { KitKeys } from './kit-keys';

const signal = new AbortController().signal;
let source: TestEtcd;
let directory: string;
let paths: RestorePaths;
let ca: ClusterCa;
let file: string;
let revision: bigint;
let count = 0;

const sourceKeysDir = () => join(directory, 'keys');
const caFilesIn = (dir: string) => ({ certFile: join(dir, 'cluster-ca.crt'), keyFile: join(dir, 'cluster-ca.key') });
const copyKeysTo = async (to: RestorePaths): Promise<void> => {
  await mkdir(join(to.dataDir, 'ca'), { recursive: true });
  for (const name of ['cluster-ca.crt', 'cluster-ca.key', 'cluster.key'])
    await copyFile(join(sourceKeysDir(), name), join(to.dataDir, 'ca', name));
};
const deps = (overrides: Partial<FreshRestoreDeps> = {}): FreshRestoreDeps => ({
  paths,
  tools: { etcd: findEtcdTool('etcd'), etcdutl: findEtcdTool('etcdutl') },
  path: testPath(),
  stored: fakeDecodeDeps,
  clock: systemClock,
  logger: silentLogger,
  failpoint: () => undefined,
  report: () => undefined,
  ...overrides,
});
const restoreOptions = (overrides: { replacesData?: boolean; generation?: number; keys?: KitKeys | null } = {}) => ({
  file,
  name: 'n1',
  peerUrl: 'https://127.0.82.4:2380',
  clusterToken: 'token',
  generation: 0,
  replacesData: false,
  takeoverConfirmedBy: null,
  keys: null,
  dropsEncrypted: false,
  takenAt: null,
  ...overrides,
});
const put = (key: string, text = '{"v":1}') =>
  source.client.txn({ compares: [], then: [{ kind: 'put', key, value: new TextEncoder().encode(text) }] });

/** Starts a private etcd on the restored data and returns all keys and the revision. */
const readRestoredKeys = async (): Promise<{ keys: string[]; revision: bigint }> => {
  const { etcdDir, dataDir } = paths;
  const etcd = await startPrivateEtcd(
    {
      binary: findEtcdTool('etcd'),
      path: testPath(),
      dataDir: etcdDir,
      directory: dataDir,
      name: 'n1',
      logger: silentLogger,
    },
    signal,
  );
  try {
    const found = await etcd.client.range({ prefix: '', keysOnly: true });
    return { keys: found.kvs.map(({ key }) => key), revision: found.revision };
  } finally {
    await etcd.stop({ graceful: true });
  }
};

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-fresh-'));
  source = await startTestEtcd({ address: '127.0.82.4' });
  await mkdir(sourceKeysDir());
  ca = await loadOrCreateClusterCa(caFilesIn(sourceKeysDir()));
  const { key } = await loadOrCreateClusterKey(join(sourceKeysDir(), 'cluster.key'));
  await createCaStore(source.client).create({
    v: 1,
    certPem: ca.certPem,
    fingerprint: ca.fingerprint,
    clusterId: ca.clusterId,
  });
  await createClusterKeyStore(source.client).create({ v: 1, keyId: key.keyId, createdAtMs: 1, createdBy: 'n1' });
  const record = {
    v: 1,
    replicaUrl: 'https://a:8443',
    publicUrl: null,
    quorateVersion: '1',
    etcdVersion: '3.5.16',
    updatedAtMs: 1,
  } as const;
  await createReplicasStore(source.client).save({ ...record, memberId: '1', name: 'n1', generation: 2 });
  await createReplicasStore(source.client).save({ ...record, memberId: '2', name: 'n2', generation: 3 });
  const deletedKeys = [
    'access/sessions/s',
    'joins/j',
    'join-admission',
    'removals/1',
    'maintenance/defragmenting',
    'jobs/workers/w',
  ];
  const keptKeys = [
    'access/users/u',
    'access/used-nonces/x',
    'join-tokens/t',
    'jobs/claimed/w/1',
    'jobs/queues/q',
    'schedules/s',
    'audit/1',
    'replicasx',
  ];
  for (const key of [...deletedKeys, ...keptKeys]) await put(`/quorate/v1/${key}`);
  revision = (await source.client.status()).revision;
  file = join(directory, 'a.db');
  etcdctl(source.flags, 'snapshot', 'save', file);
});
afterAll(async () => {
  await source?.stop();
  await rm(directory, { recursive: true, force: true });
});
beforeEach(async () => {
  count += 1;
  const dataDir = join(directory, `d${count}`);
  paths = {
    dataDir,
    etcdDir: join(dataDir, 'etcd'),
    pkiDir: join(dataDir, 'pki'),
    caFiles: caFilesIn(join(dataDir, 'ca')),
    clusterKeyFile: join(dataDir, 'ca', 'cluster.key'),
  };
  await mkdir(paths.etcdDir, { recursive: true });
});

describe('restoring onto a host without data', () => {
  it('installs the data as the next generation, without the records of the old members', async () => {
    await copyKeysTo(paths);
    const restored = await restoreFresh(deps(), restoreOptions(), signal);
    expect(restored).toMatchObject({ generation: 4, setAside: null });
    expect(await readIdentity(paths.dataDir)).toMatchObject({
      clusterId: ca.clusterId,
      memberName: 'n1',
      generation: 4,
      joinId: null,
    });
    expect((await readdir(paths.dataDir)).sort()).toEqual(['ca', 'etcd', 'identity.json']);
    const { keys, revision: restoredRevision } = await readRestoredKeys();
    expect(keys.map((key) => key.slice('/quorate/v1/'.length))).toEqual([
      'access/used-nonces/x',
      'access/users/u',
      'audit/1',
      'ca',
      'cluster-key',
      'jobs/claimed/w/1',
      'jobs/queues/q',
      'join-tokens/t',
      'replicasx',
      'schedules/s',
      'suspension/state',
    ]);
    expect(restoredRevision).toBeGreaterThan(revision + 900_000_000n);
  });

  it.each(ENCODINGS.slice(1))(
    'restores a snapshot that is stored $name and leaves no decoded file behind',
    async (encoding) => {
      await copyKeysTo(paths);
      const stored = join(directory, 'stored.db');
      await writeFile(stored, await encodeToBuffer(await readFile(file), encoding));
      expect(await restoreFresh(deps(), { ...restoreOptions(), file: stored }, signal)).toMatchObject({
        generation: 4,
        setAside: null,
      });
      expect((await readRestoredKeys()).keys).toHaveLength(11);
      expect((await readdir(paths.etcdDir)).filter((name) => name !== 'member')).toEqual([]);
    },
  );

  it('starts above the revision of the replaced data, and passes the exact snapshot revision to the replay', async () => {
    await copyKeysTo(paths);
    const replayedAfter: bigint[] = [];
    const options = {
      ...restoreOptions(),
      replacesData: true,
      revision: String(revision),
      replay: async ({ after }: { after: bigint }) => void replayedAfter.push(after),
    };
    const first = await restoreFresh(deps(), options, signal);
    const second = await restoreFresh(deps(), options, signal);
    expect(BigInt(second.revision)).toBeGreaterThan(BigInt(first.revision) + 900_000_000n);
    expect(replayedAfter).toEqual([revision, revision]);
  });

  it('uses the generation from the manifest if it is the highest', async () => {
    await copyKeysTo(paths);
    expect((await restoreFresh(deps(), restoreOptions({ generation: 7 }), signal)).generation).toBe(8);
  });

  it.each([
    ['the CA', 'CA_MISSING', ['cluster.key'], 'cluster-ca.crt'],
    ['the key of the CA', 'CA_KEY_MISSING', ['cluster-ca.crt', 'cluster.key'], 'cluster-ca.key'],
    ['the cluster key', 'CLUSTER_KEY_INVALID', ['cluster-ca.crt', 'cluster-ca.key'], 'cluster.key'],
  ])('fails without %s and names the missing file', async (_label, code, present, file) => {
    await mkdir(join(paths.dataDir, 'ca'));
    for (const name of present) await copyFile(join(sourceKeysDir(), name), join(paths.dataDir, 'ca', name));
    await expect(restoreFresh(deps(), restoreOptions(), signal)).rejects.toMatchObject({
      code,
      message: expect.stringContaining(join(paths.dataDir, 'ca', file)),
    });
    expect([await hasData(paths), await readdir(paths.etcdDir)]).toEqual([false, []]);
  });

  it('rejects a different CA or a different cluster key', async () => {
    await loadOrCreateClusterCa(paths.caFiles);
    await expect(restoreFresh(deps(), restoreOptions(), signal)).rejects.toMatchObject({
      code: 'CA_DIVERGED',
      message: expect.stringContaining(ca.fingerprint),
    });
    await copyKeysTo(paths);
    await rm(paths.clusterKeyFile);
    await loadOrCreateClusterKey(paths.clusterKeyFile);
    await expect(restoreFresh(deps(), restoreOptions(), signal)).rejects.toMatchObject({
      code: 'CLUSTER_KEY_DIVERGED',
    });
    expect(await hasData(paths)).toBe(false);
  });

  it('rejects a snapshot that does not come from a Quorate cluster', async () => {
    await copyKeysTo(paths);
    const foreign = await startTestEtcd({ address: '127.0.82.5' });
    const other = join(directory, 'foreign.db');
    etcdctl(foreign.flags, 'snapshot', 'save', other);
    await foreign.stop();
    await expect(restoreFresh(deps(), { ...restoreOptions(), file: other }, signal)).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('not a snapshot of a Quorate cluster'),
    });
  });
});

describe('restoring with a recovery kit', { tags: ['extended'] }, () => {
  const kitKeys = async (): Promise<KitKeys> => {
    const [caCert, caKey, clusterKey] = await Promise.all(
      ['cluster-ca.crt', 'cluster-ca.key', 'cluster.key'].map((name) => readFile(join(sourceKeysDir(), name), 'utf8')),
    );
    return {
      caCert: caCert ?? '',
      caKey: caKey ?? '',
      clusterKey: clusterKey ?? '',
      formerCas: [],
      createdAt: '2026-11-21T16:51:00.000Z',
    };
  };
  const listCaFiles = () => readdir(join(paths.dataDir, 'ca')).catch(() => []);
  const killedAt = (point: string) => (name: string) => {
    if (name === point) throw new Error('killed');
  };

  it('installs the CA and the cluster key from the kit together with the data', async () => {
    const keys = await kitKeys();
    expect(await restoreFresh(deps(), restoreOptions({ keys, generation: 9 }), signal)).toMatchObject({
      generation: 10,
      setAside: null,
    });
    expect((await listCaFiles()).sort()).toEqual(['cluster-ca.crt', 'cluster-ca.key', 'cluster.key']);
    expect(await readFile(paths.caFiles.keyFile, 'utf8')).toBe(keys.caKey);
    expect((await readdir(paths.dataDir)).sort()).toEqual(['ca', 'etcd', 'identity.json']);
    expect((await readRestoredKeys()).keys).toHaveLength(11);
  });

  it.each(['restore:staged', 'restore:decided', 'restore:set-aside', 'restore:placed'])(
    'installs both keys and data, or neither, when killed at %s',
    async (point) => {
      const keys = await kitKeys();
      await expect(
        restoreFresh(deps({ failpoint: killedAt(point) }), restoreOptions({ keys }), signal),
      ).rejects.toThrow('killed');
      expect(await listCaFiles()).toEqual([]);
      await finishRestore(deps());
      await finishRestore(deps());
      const isRestored = point !== 'restore:staged';
      expect([(await listCaFiles()).length, await hasData(paths), await readdir(paths.etcdDir)]).toEqual([
        isRestored ? 3 : 0,
        isRestored,
        isRestored ? ['member'] : [],
      ]);
    },
  );

  it('rejects the kit of another cluster and leaves none of its files behind', async () => {
    const other = {
      caFiles: caFilesIn(join(directory, `other${count}`)),
      clusterKeyFile: join(directory, `other${count}`, 'cluster.key'),
    };
    const foreignCa = await loadOrCreateClusterCa(other.caFiles);
    const keys = { ...(await kitKeys()), caCert: foreignCa.certPem, caKey: foreignCa.keyPem ?? '' };
    await expect(restoreFresh(deps(), restoreOptions({ keys }), signal)).rejects.toMatchObject({
      code: 'CA_DIVERGED',
      message: `this recovery kit (created ${formatTime(keys.createdAt)}) contains the CA ${foreignCa.fingerprint}, but the backup requires the CA ${ca.fingerprint}`,
    });
    expect([await listCaFiles(), await readdir(paths.etcdDir), await hasData(paths)]).toEqual([[], [], false]);
  });

  it('reports the required cluster key if the kit has another one, and drops the encrypted data on request', async () => {
    const keys = { ...(await kitKeys()), clusterKey: createClusterKey().text };
    await expect(restoreFresh(deps(), restoreOptions({ keys }), signal)).rejects.toMatchObject({
      code: 'CLUSTER_KEY_DIVERGED',
      message: expect.stringMatching(
        /^this recovery kit \(created .+ UTC\) contains the cluster key \w+, but the backup requires the cluster key \w+$/,
      ),
      hint: expect.stringContaining('--drop-encrypted'),
    });
    const reported: string[] = [];
    await restoreFresh(
      deps({ report: (line) => reported.push(line) }),
      { ...restoreOptions({ keys }), dropsEncrypted: true },
      signal,
    );
    expect(reported.join('\n')).toContain('no user had two-factor authentication enabled');
    expect(await readFile(paths.clusterKeyFile, 'utf8')).toContain(keys.clusterKey);
  });

  it('rejects a host that has the CA of another cluster, and sets that CA aside when forced', async () => {
    const foreignCa = await loadOrCreateClusterCa(paths.caFiles);
    const keys = await kitKeys();
    await expect(restoreFresh(deps(), restoreOptions({ keys }), signal)).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('cluster-ca.crt'),
    });
    expect(await readFile(paths.caFiles.certFile, 'utf8')).toBe(foreignCa.certPem);
    const { setAside } = await restoreFresh(deps(), restoreOptions({ keys, replacesData: true }), signal);
    expect(await readFile(join(setAside ?? '', 'cluster-ca.crt'), 'utf8')).toBe(foreignCa.certPem);
    expect(await readFile(paths.caFiles.certFile, 'utf8')).toBe(keys.caCert);
  });
});

describe('restoring over existing data', () => {
  const createExistingReplica = async (): Promise<void> => {
    await copyKeysTo(paths);
    await restoreFresh(deps(), restoreOptions(), signal);
    await writeFile(join(paths.etcdDir, 'member', 'mark'), 'old');
    await mkdir(paths.pkiDir);
  };

  it('fails without force and changes nothing', async () => {
    await createExistingReplica();
    await expect(restoreFresh(deps(), restoreOptions(), signal)).rejects.toMatchObject({
      code: 'CONFLICT',
      hint: expect.stringContaining('--force'),
    });
    expect(await readFile(join(paths.etcdDir, 'member', 'mark'), 'utf8')).toBe('old');
  });

  it('sets aside the old data but not the keys when forced, and increments the generation', async () => {
    await createExistingReplica();
    const restored = await restoreFresh(deps(), restoreOptions({ replacesData: true }), signal);
    expect(restored.generation).toBe(5);
    expect((await readdir(restored.setAside ?? '')).sort()).toEqual(['identity.json', 'member', 'pki']);
    expect(await readFile(join(restored.setAside ?? '', 'member', 'mark'), 'utf8')).toBe('old');
    await expect(stat(join(paths.etcdDir, 'member', 'mark'))).rejects.toThrow();
    expect((await readRestoredKeys()).keys).toHaveLength(11);
  });

  it('keeps the addresses of the former members, but not the record that the original cluster was active', async () => {
    await createExistingReplica();
    for (const name of ['generation-evidence.json', 'suspension.json'])
      await writeFile(join(paths.dataDir, name), '{}');
    await restoreFresh(deps(), restoreOptions({ replacesData: true }), signal);
    expect(await readdir(paths.dataDir)).toContain('generation-evidence.json');
    expect(await readdir(paths.dataDir)).not.toContain('suspension.json');
  });

  it('increments the generation of the local replica if it is higher than the one in the snapshot', async () => {
    await createExistingReplica();
    const identity = await readIdentity(paths.dataDir);
    if (identity !== null) await writeIdentity(paths.dataDir, { ...identity, generation: 12 });
    expect((await restoreFresh(deps(), restoreOptions({ replacesData: true }), signal)).generation).toBe(13);
  });

  it.each([
    ['restore:staged', 'old'],
    ['restore:decided', 'new'],
    ['restore:set-aside', 'new'],
    ['restore:placed', 'new'],
  ])('when interrupted at %s, has the %s data after the next start', async (point, expected) => {
    await createExistingReplica();
    const failpoint = (name: string) => {
      if (name === point) throw new Error('killed');
    };
    await expect(restoreFresh(deps({ failpoint }), restoreOptions({ replacesData: true }), signal)).rejects.toThrow(
      'killed',
    );
    await finishRestore(deps());
    await finishRestore(deps());
    expect((await readIdentity(paths.dataDir))?.generation).toBe(expected === 'old' ? 4 : 5);
    const mark = join(paths.etcdDir, 'member', 'mark');
    expect(
      await stat(mark).then(
        () => 'old',
        () => 'new',
      ),
    ).toBe(expected);
    expect(await readdir(paths.etcdDir)).toEqual(['member']);
    expect(await readdir(paths.dataDir)).not.toContain('restoring.json');
    expect((await readRestoredKeys()).keys).toHaveLength(11);
  });
});
