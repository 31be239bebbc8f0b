import { copyFile, mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { formatTime } from '@quorate/core/text/format';
import { startPrivateEtcd } from '@quorate/etcd/private-etcd';
import { findEtcdTool, testPath } from '@quorate/etcd/testing/etcd-binary';
import { etcdctl } from '@quorate/etcd/testing/etcdctl';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { encoded, storedDeps, WAYS } from '@quorate/etcd/testing/stored';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import type { ClusterCa } from '@quorate/pki/api';
import { loadOrCreateClusterCa } from '@quorate/pki/ca-files';
import { createClusterKey, loadOrCreateClusterKey } from '@quorate/pki/cluster-key';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createCaStore } from '../certificates/ca-store';
import { createClusterKeyStore } from '../certificates/cluster-key-store';
import { createReplicasStore } from '../membership/replicas-store';
import { type FreshRestoreDeps, finishRestore, hasData, type RestorePlaces, restoreFresh } from './fresh-restore';
import { readIdentity, writeIdentity } from './identity';
import type { KitKeys } from './kit-keys';

const signal = new AbortController().signal;
let source: TestEtcd;
let directory: string;
let places: RestorePlaces;
let ca: ClusterCa;
let file: string;
let revision: bigint;
let count = 0;

const keep = () => join(directory, 'keys');
const caAt = (dir: string) => ({ certFile: join(dir, 'cluster-ca.crt'), keyFile: join(dir, 'cluster-ca.key') });
const keysTo = async (to: RestorePlaces): Promise<void> => {
  await mkdir(join(to.dataDir, 'ca'), { recursive: true });
  for (const name of ['cluster-ca.crt', 'cluster-ca.key', 'cluster.key'])
    await copyFile(join(keep(), name), join(to.dataDir, 'ca', name));
};
const deps = (part: Partial<FreshRestoreDeps> = {}): FreshRestoreDeps => ({
  places,
  tools: { etcd: findEtcdTool('etcd'), etcdutl: findEtcdTool('etcdutl') },
  path: testPath(),
  stored: storedDeps,
  clock: systemClock,
  logger: silentLogger,
  failpoint: () => undefined,
  report: () => undefined,
  ...part,
});
const wanted = (part: { replacesData?: boolean; generation?: number; keys?: KitKeys | null } = {}) => ({
  file,
  name: 'n1',
  peerUrl: 'https://127.0.82.4:2380',
  clusterToken: 'token',
  generation: 0,
  replacesData: false,
  takesOverBy: null,
  keys: null,
  dropsSealed: false,
  takenAt: null,
  ...part,
});
const put = (key: string, text = '{"v":1}') =>
  source.client.txn({ compares: [], then: [{ kind: 'put', key, value: new TextEncoder().encode(text) }] });

/** Every key that the data in place hold. */
const keysInPlace = async (): Promise<{ keys: string[]; revision: bigint }> => {
  const { etcdDir, dataDir } = places;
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
    await etcd.stop({ isKept: true });
  }
};

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-fresh-'));
  source = await startTestEtcd({ address: '127.0.82.4' });
  await mkdir(keep());
  ca = await loadOrCreateClusterCa(caAt(keep()));
  const { key } = await loadOrCreateClusterKey(join(keep(), 'cluster.key'));
  await createCaStore(source.client).create({
    v: 1,
    certPem: ca.certPem,
    fingerprint: ca.fingerprint,
    clusterId: ca.clusterId,
  });
  await createClusterKeyStore(source.client).create({ v: 1, keyId: key.keyId, createdAtMs: 1, createdBy: 'n1' });
  const row = {
    v: 1,
    replicaUrl: 'https://a:8443',
    publicUrl: null,
    quorateVersion: '1',
    etcdVersion: '3.5.16',
    updatedAtMs: 1,
  } as const;
  await createReplicasStore(source.client).save({ ...row, memberId: '1', name: 'n1', generation: 2 });
  await createReplicasStore(source.client).save({ ...row, memberId: '2', name: 'n2', generation: 3 });
  const goes = [
    'access/sessions/s',
    'joins/j',
    'join-admission',
    'removals/1',
    'maintenance/defragmenting',
    'jobs/workers/w',
    'jobs/owners/00',
  ];
  const stays = [
    'access/users/u',
    'access/spent/x',
    'join-tokens/t',
    'jobs/claims/w/1',
    'jobs/queues/q',
    'schedules/s',
    'audit/1',
    'replicasx',
  ];
  for (const key of [...goes, ...stays]) await put(`/quorate/v1/${key}`);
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
  places = {
    dataDir,
    etcdDir: join(dataDir, 'etcd'),
    pkiDir: join(dataDir, 'pki'),
    caFiles: caAt(join(dataDir, 'ca')),
    clusterKeyFile: join(dataDir, 'ca', 'cluster.key'),
  };
  await mkdir(places.etcdDir, { recursive: true });
});

describe('restoring into a host without data', () => {
  it('puts the data in place, without what belonged to the old members, as the next generation', async () => {
    await keysTo(places);
    const restored = await restoreFresh(deps(), wanted(), signal);
    expect(restored).toMatchObject({ generation: 4, setAside: null });
    expect(await readIdentity(places.dataDir)).toMatchObject({
      clusterId: ca.clusterId,
      memberName: 'n1',
      generation: 4,
      joinId: null,
    });
    expect((await readdir(places.dataDir)).sort()).toEqual(['ca', 'etcd', 'identity.json']);
    const { keys, revision: now } = await keysInPlace();
    expect(keys.map((key) => key.slice('/quorate/v1/'.length))).toEqual([
      'access/spent/x',
      'access/users/u',
      'audit/1',
      'ca',
      'cluster-key',
      'jobs/claims/w/1',
      'jobs/queues/q',
      'join-tokens/t',
      'outward/state',
      'replicasx',
      'schedules/s',
    ]);
    expect(now).toBeGreaterThan(revision + 900_000_000n);
  });

  it.each(WAYS.slice(1))('does the same with one that is stored $name, and leaves no plain file', async (way) => {
    await keysTo(places);
    const stored = join(directory, 'stored.db');
    await writeFile(stored, await encoded(await readFile(file), way));
    expect(await restoreFresh(deps(), { ...wanted(), file: stored }, signal)).toMatchObject({
      generation: 4,
      setAside: null,
    });
    expect((await keysInPlace()).keys).toHaveLength(11);
    expect((await readdir(places.etcdDir)).filter((name) => name !== 'member')).toEqual([]);
  });

  it('begins beyond the revisions of the data that it replaces, and hands a replay the very revision of the snapshot', async () => {
    await keysTo(places);
    const afters: bigint[] = [];
    const again = {
      ...wanted(),
      replacesData: true,
      revision: String(revision),
      replay: async ({ after }: { after: bigint }) => void afters.push(after),
    };
    const first = await restoreFresh(deps(), again, signal);
    const second = await restoreFresh(deps(), again, signal);
    expect(BigInt(second.revision)).toBeGreaterThan(BigInt(first.revision) + 900_000_000n);
    expect(afters).toEqual([revision, revision]);
  });

  it('takes the generation from whoever has the highest', async () => {
    await keysTo(places);
    expect((await restoreFresh(deps(), wanted({ generation: 7 }), signal)).generation).toBe(8);
  });

  it.each([
    ['the CA', 'CA_MISSING', ['cluster.key'], 'cluster-ca.crt'],
    ['the key of the CA', 'CA_KEY_MISSING', ['cluster-ca.crt', 'cluster.key'], 'cluster-ca.key'],
    ['the cluster key', 'CLUSTER_KEY_INVALID', ['cluster-ca.crt', 'cluster-ca.key'], 'cluster.key'],
  ])('refuses without %s, and names the file', async (_what, code, present, file) => {
    await mkdir(join(places.dataDir, 'ca'));
    for (const name of present) await copyFile(join(keep(), name), join(places.dataDir, 'ca', name));
    await expect(restoreFresh(deps(), wanted(), signal)).rejects.toMatchObject({
      code,
      message: expect.stringContaining(join(places.dataDir, 'ca', file)),
    });
    expect([await hasData(places), await readdir(places.etcdDir)]).toEqual([false, []]);
  });

  it('refuses another CA and another cluster key, and names file and both', async () => {
    await loadOrCreateClusterCa(places.caFiles);
    await expect(restoreFresh(deps(), wanted(), signal)).rejects.toMatchObject({
      code: 'CA_DIVERGED',
      message: expect.stringContaining(ca.fingerprint),
    });
    await keysTo(places);
    await rm(places.clusterKeyFile);
    await loadOrCreateClusterKey(places.clusterKeyFile);
    await expect(restoreFresh(deps(), wanted(), signal)).rejects.toMatchObject({ code: 'CLUSTER_KEY_DIVERGED' });
    expect(await hasData(places)).toBe(false);
  });

  it("refuses a snapshot that is not Quorate's", async () => {
    await keysTo(places);
    const foreign = await startTestEtcd({ address: '127.0.82.5' });
    const other = join(directory, 'foreign.db');
    etcdctl(foreign.flags, 'snapshot', 'save', other);
    await foreign.stop();
    await expect(restoreFresh(deps(), { ...wanted(), file: other }, signal)).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('not a snapshot of a Quorate cluster'),
    });
  });
});

describe('restoring with a recovery kit', { tags: ['extended'] }, () => {
  const kitKeys = async (): Promise<KitKeys> => {
    const [caCert, caKey, clusterKey] = await Promise.all(
      ['cluster-ca.crt', 'cluster-ca.key', 'cluster.key'].map((name) => readFile(join(keep(), name), 'utf8')),
    );
    return {
      caCert: caCert ?? '',
      caKey: caKey ?? '',
      clusterKey: clusterKey ?? '',
      formerCas: [],
      createdAt: '2026-11-21T16:51:00.000Z',
    };
  };
  const caHere = () => readdir(join(places.dataDir, 'ca')).catch(() => []);
  const killedAt = (point: string) => (name: string) => {
    if (name === point) throw new Error('killed');
  };

  it('puts its CA and cluster key in place together with the data', async () => {
    const keys = await kitKeys();
    expect(await restoreFresh(deps(), wanted({ keys, generation: 9 }), signal)).toMatchObject({
      generation: 10,
      setAside: null,
    });
    expect((await caHere()).sort()).toEqual(['cluster-ca.crt', 'cluster-ca.key', 'cluster.key']);
    expect(await readFile(places.caFiles.keyFile, 'utf8')).toBe(keys.caKey);
    expect((await readdir(places.dataDir)).sort()).toEqual(['ca', 'etcd', 'identity.json']);
    expect((await keysInPlace()).keys).toHaveLength(11);
  });

  it.each(['restore:staged', 'restore:decided', 'restore:set-aside', 'restore:placed'])(
    'killed at %s, has both or neither',
    async (point) => {
      const keys = await kitKeys();
      await expect(restoreFresh(deps({ failpoint: killedAt(point) }), wanted({ keys }), signal)).rejects.toThrow(
        'killed',
      );
      expect(await caHere()).toEqual([]);
      await finishRestore(deps());
      await finishRestore(deps());
      const isBack = point !== 'restore:staged';
      expect([(await caHere()).length, await hasData(places), await readdir(places.etcdDir)]).toEqual([
        isBack ? 3 : 0,
        isBack,
        isBack ? ['member'] : [],
      ]);
    },
  );

  it('leaves nothing of the kit when it is that of another cluster, and says so', async () => {
    const other = {
      caFiles: caAt(join(directory, `other${count}`)),
      clusterKeyFile: join(directory, `other${count}`, 'cluster.key'),
    };
    const stranger = await loadOrCreateClusterCa(other.caFiles);
    const keys = { ...(await kitKeys()), caCert: stranger.certPem, caKey: stranger.keyPem ?? '' };
    await expect(restoreFresh(deps(), wanted({ keys }), signal)).rejects.toMatchObject({
      code: 'CA_DIVERGED',
      message: `this recovery kit (created ${formatTime(keys.createdAt)}) contains the CA ${stranger.fingerprint}, but the backup requires the CA ${ca.fingerprint}`,
    });
    expect([await caHere(), await readdir(places.etcdDir), await hasData(places)]).toEqual([[], [], false]);
  });

  it('of the time before another cluster key says which one is needed, and goes on without what that sealed when it is told to', async () => {
    const keys = { ...(await kitKeys()), clusterKey: createClusterKey().text };
    await expect(restoreFresh(deps(), wanted({ keys }), signal)).rejects.toMatchObject({
      code: 'CLUSTER_KEY_DIVERGED',
      message: expect.stringMatching(
        /^this recovery kit \(created .+ UTC\) contains the cluster key \w+, but the backup requires the cluster key \w+$/,
      ),
      hint: expect.stringContaining('--drop-encrypted'),
    });
    const told: string[] = [];
    await restoreFresh(deps({ report: (line) => told.push(line) }), { ...wanted({ keys }), dropsSealed: true }, signal);
    expect(told.join('\n')).toContain('no user had two-factor authentication enabled');
    expect(await readFile(places.clusterKeyFile, 'utf8')).toContain(keys.clusterKey);
  });

  it('refuses a host with the CA of another cluster; with force that is set aside', async () => {
    const stranger = await loadOrCreateClusterCa(places.caFiles);
    const keys = await kitKeys();
    await expect(restoreFresh(deps(), wanted({ keys }), signal)).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('cluster-ca.crt'),
    });
    expect(await readFile(places.caFiles.certFile, 'utf8')).toBe(stranger.certPem);
    const { setAside } = await restoreFresh(deps(), wanted({ keys, replacesData: true }), signal);
    expect(await readFile(join(setAside ?? '', 'cluster-ca.crt'), 'utf8')).toBe(stranger.certPem);
    expect(await readFile(places.caFiles.certFile, 'utf8')).toBe(keys.caCert);
  });
});

describe('restoring over data', () => {
  const live = async (): Promise<void> => {
    await keysTo(places);
    await restoreFresh(deps(), wanted(), signal);
    await writeFile(join(places.etcdDir, 'member', 'mark'), 'old');
    await mkdir(places.pkiDir);
  };

  it('refuses, and changes nothing', async () => {
    await live();
    await expect(restoreFresh(deps(), wanted(), signal)).rejects.toMatchObject({
      code: 'CONFLICT',
      hint: expect.stringContaining('--force'),
    });
    expect(await readFile(join(places.etcdDir, 'member', 'mark'), 'utf8')).toBe('old');
  });

  it('sets them aside when that is asked for, keys excepted, and goes a generation further', async () => {
    await live();
    const restored = await restoreFresh(deps(), wanted({ replacesData: true }), signal);
    expect(restored.generation).toBe(5);
    expect((await readdir(restored.setAside ?? '')).sort()).toEqual(['identity.json', 'member', 'pki']);
    expect(await readFile(join(restored.setAside ?? '', 'member', 'mark'), 'utf8')).toBe('old');
    await expect(stat(join(places.etcdDir, 'member', 'mark'))).rejects.toThrow();
    expect((await keysInPlace()).keys).toHaveLength(11);
  });

  it('goes a generation further than the replica that lived here, also when that is older than the snapshot knows', async () => {
    await live();
    const identity = await readIdentity(places.dataDir);
    if (identity !== null) await writeIdentity(places.dataDir, { ...identity, generation: 12 });
    expect((await restoreFresh(deps(), wanted({ replacesData: true }), signal)).generation).toBe(13);
  });

  it.each([
    ['restore:staged', 'old'],
    ['restore:decided', 'new'],
    ['restore:set-aside', 'new'],
    ['restore:placed', 'new'],
  ])('interrupted at %s, has the %s data after the next start', async (point, expected) => {
    await live();
    const failpoint = (name: string) => {
      if (name === point) throw new Error('killed');
    };
    await expect(restoreFresh(deps({ failpoint }), wanted({ replacesData: true }), signal)).rejects.toThrow('killed');
    await finishRestore(deps());
    await finishRestore(deps());
    expect((await readIdentity(places.dataDir))?.generation).toBe(expected === 'old' ? 4 : 5);
    const mark = join(places.etcdDir, 'member', 'mark');
    expect(
      await stat(mark).then(
        () => 'old',
        () => 'new',
      ),
    ).toBe(expected);
    expect(await readdir(places.etcdDir)).toEqual(['member']);
    expect(await readdir(places.dataDir)).not.toContain('restoring.json');
    expect((await keysInPlace()).keys).toHaveLength(11);
  });
});
