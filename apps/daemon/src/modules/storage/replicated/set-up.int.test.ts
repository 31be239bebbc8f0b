// Tests a set-up after the loss of Ceph's files, with a real etcd and simulated hosts.

import { randomBytes, randomUUID } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { exampleCephState } from '@quorate/core/storage/example-state';
import { cephSecretContext } from '@quorate/core/storage/rbd';
import { GIB } from '@quorate/core/units';
import { startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { loadOrCreateClusterKey } from '@quorate/pki/cluster-key';
import { expect, it, onTestFinished } from 'vitest';
import { asAdmin, createManualOperations } from '../../../platform/operations/testing/manual-operations';
import { createResources } from '../../../platform/resources/resource-store';
import { poolResource } from '../../resources/definitions/pool';
import { defineAddDisks } from './add-disks';
import { readRecord, type StorageDeps } from './deps';
import { createObserver } from './observe';
import { enableStorage } from './requests';
import { describeStorage, findPoolProblems } from './status';
import { createStorageStore, type StorageRecord } from './store';

const { signal } = new AbortController();
const NAMES = ['n1', 'n2', 'n3'];
const OLD_FSID = randomUUID();
const DISK = { id: 'A', fingerprint: 'a'.repeat(32) };
const DISKS = NAMES.map((host) => ({ host, ...DISK }));
const NEW_KEY = randomBytes(28).toString('base64');
const noop = () => undefined;

/** `members` has the Ceph cluster of each host. Only a cluster that the test's operation has created responds. */
const createHosts = () => {
  const members = new Map<string, string>();
  const offline = new Set<string>();
  const created = new Set<string>();
  /** The hosts with a monitor of the cluster `OLD_FSID`, and their map. */
  const oldMonitors = new Set<string>();
  const monitorMap = { epoch: 2, monitors: [{ name: 'n1' }, { name: 'n2' }] };
  const call = async (host: string, name: string, { fsid = '' }: { fsid?: string }) => {
    if (offline.has(host)) throw new AppError('HOST_SERVICE_UNREACHABLE', { message: host });
    const address = `10.0.0.1${host.at(-1)}`;
    const own = members.get(host);
    const hasMonitor = own === OLD_FSID ? oldMonitors.has(host) : created.has(own ?? '');
    const membership = own === undefined ? null : { fsid: own, address, hasMonitor, osds: [] };
    if (name === 'readCephMembership') return { membership };
    if (name === 'runUpdate') return { state: 'succeeded', log: '' };
    if (name === 'listDisks') return { disks: [{ ...DISK, use: null, sizeBytes: 100 * GIB, contents: [] }] };
    if (name === 'preflightCeph')
      return {
        ...{ problem: null, membership, version: '20.2.4', memoryBytes: 64 * GIB, nowMs: Date.now() },
        ...{ syncLatencyMs: 1, freeBytes: 50 * GIB, addresses: [{ address, prefixLength: 24, speedMbps: null }] },
      };
    if (name === 'createCeph' && own === undefined) created.add(fsid);
    if (name === 'createCeph' || name === 'joinCeph') return members.set(host, own ?? fsid);
    if (own !== fsid) throw new AppError('NOT_FOUND', { message: host });
    if (name === 'readCephMonitorMap') return { map: monitorMap };
    if (name === 'abandonCeph') return members.delete(host);
    if (!created.has(fsid)) throw new AppError('STORAGE_UNAVAILABLE', { message: host });
    if (name === 'readCephConnection') return { monitors: [address], user: 'quorate', secret: NEW_KEY };
    return exampleCephState({ fsid });
  };
  const calls = (host: string) => ({ call: call.bind(null, host) });
  return { calls, members, offline, oldMonitors };
};

const start = async (setUp: StorageRecord['setUp']) => {
  const server = await startServiceEtcd({ address: '127.0.167.42' });
  onTestFinished(() => server.stop());
  const dir = await mkdtemp(join(tmpdir(), 'quorate-storage-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const { key } = await loadOrCreateClusterKey(join(dir, 'cluster.key'));
  const etcd = server.client;
  const resources = createResources({ etcd });
  const pools = resources.of(poolResource);
  const known = async () => (await pools.read(signal)).all().map(({ value }) => value);
  const hosts = createHosts();
  const poolNode = { state: 'unusable' };
  const reports = new Map<string, { report: { ceph: { fsid: string }; network: { links: [] } } }>();
  const deps = {
    ...{ etcd, resources, signal, calls: hosts.calls, clock: systemClock, clusterKey: () => key, generation: 0 },
    ...{ events: { record: noop }, refresh: noop, self: () => ({ name: 'n1' }), readRecords: async () => reports },
    gate: { isOpen: () => true, pass: () => signal },
    listHosts: async () =>
      [...NAMES, ...reports.keys()].map((name) => ({ name, node: { isAlive: true }, member: null, isOnline: false })),
    pools: { known, pools: { create: noop, get: async () => ({ status: { nodes: [poolNode] } }) } },
  } as unknown as StorageDeps;
  const record = { fsid: OLD_FSID, pool: 'fast', network: null, hosts: NAMES, setUp };
  await createStorageStore(etcd).create('', { v: 1, ...record, acknowledgedVersion: null }, { signal });
  const { operations, lead, readLatest } = createManualOperations(etcd, 0);
  const requestDeps = { ...deps, changes: operations.register(defineAddDisks(deps)) };
  const finish = async (): Promise<void> => {
    while ((await readLatest())?.state === 'running') await lead();
    const failure = (await readLatest())?.failure;
    if (failure) throw failure;
  };
  const cancel = async (): Promise<void> => {
    await operations.api.cancel((await readLatest())?.id ?? '', asAdmin());
    await finish();
  };
  const observe = () => createObserver(deps).readFresh(signal);
  return {
    ...{ ...hosts, key, known, reports, poolNode },
    addPool: () => {
      const put = pools.put({
        ...{ v: 1, id: randomUUID(), name: 'fast', createdAt: null, createdBy: null, supportsLocks: null },
        ...{ place: { name: 'fast', type: 'rbd', path: 'vms' }, nodes: NAMES, isShared: true },
        ceph: { fsid: OLD_FSID, monitors: ['10.0.0.1'], user: 'quorate' },
      });
      return etcd.txn({ compares: [], then: [put] });
    },
    enable: (disks = DISKS, pool = 'replicated', network?: string) =>
      enableStorage(requestDeps, { disks, pool, network, acceptWarnings: true }, asAdmin(randomUUID())),
    finish,
    cancel,
    readRecord: async () => (await readRecord(deps, signal))?.value,
    readStatus: async () => describeStorage(deps, await observe(), signal),
    readProblems: async () => findPoolProblems(deps, await observe(), signal),
  };
};

it('starts again after the loss of the first monitor, but only with a new selection of disks', async () => {
  const { enable, members, offline, readRecord, finish } = await start({ generation: 0, disks: DISKS });
  members.set('n2', OLD_FSID).set('n3', OLD_FSID);
  offline.add('n1');
  await expect(enable()).rejects.toMatchObject({ code: 'HOST_SERVICE_UNREACHABLE' });
  offline.clear();
  await expect(enable([])).rejects.toMatchObject({ code: 'CONFIRMATION_REQUIRED' });
  expect(members.size).toBe(2);

  await enable();
  await finish();
  const record = await readRecord();
  expect(record?.setUp).toBeNull();
  expect(record?.fsid).not.toBe(OLD_FSID);
  expect([...members.values()]).toEqual(NAMES.map(() => record?.fsid));
});

it('starts again after the loss of one of two monitors, but resumes while both exist', async () => {
  const { cancel, enable, members, offline, oldMonitors, readRecord, finish } = await start({
    generation: 0,
    disks: DISKS,
  });
  for (const host of NAMES) members.set(host, OLD_FSID);
  oldMonitors.add('n1').add('n2');
  await enable([]);
  expect(await readRecord()).toMatchObject({ fsid: OLD_FSID });
  await cancel();
  offline.add('n2');
  await expect(enable()).rejects.toMatchObject({ hint: expect.stringContaining('quorate host replace n2') });

  offline.clear();
  members.delete('n2');
  await expect(enable([])).rejects.toMatchObject({ code: 'CONFIRMATION_REQUIRED' });
  await enable();
  await finish();
  const record = await readRecord();
  expect(record).toMatchObject({ setUp: null, fsid: expect.not.stringContaining(OLD_FSID) });
  expect([...members.values()]).toEqual(NAMES.map(() => record?.fsid));
});

it('reports lost storage until a new set-up has taken over its storage pool', async () => {
  const { addPool, cancel, enable, key, known, readProblems, readRecord, readStatus, finish, poolNode } =
    await start(null);
  expect(await readStatus()).toMatchObject({ state: 'disabled' });
  await addPool();
  const problems = [{ severity: 'critical', remedy: expect.stringContaining('quorate storage enable') }];
  expect(await readStatus()).toMatchObject({ state: 'lost', pool: 'fast', problems });
  expect(await readProblems()).toEqual({ STORAGE_LOST: [{ pool: 'fast' }] });

  // A pool that still works must keep its Ceph cluster.
  poolNode.state = 'ready';
  await expect(enable(DISKS, 'fast')).rejects.toMatchObject({ code: 'CONFLICT' });
  poolNode.state = 'unusable';

  await enable(DISKS, 'replicated', '10.0.0.0/24');
  expect(await readStatus()).toMatchObject({ state: 'incomplete', network: '10.0.0.0/24', problems });
  await cancel();
  expect(await readStatus()).toMatchObject({ state: 'lost', network: null });

  await enable();
  await finish();
  expect(await readStatus()).toMatchObject({ state: 'enabled', pool: 'fast' });
  expect(await readProblems()).toEqual({ STORAGE_LOST: [] });
  const [pool] = await known();
  expect(pool?.ceph?.fsid).toBe((await readRecord())?.fsid);
  expect(key.cipher.decrypt(pool?.encryptedSecret ?? '', cephSecretContext('fast')).toString()).toBe(NEW_KEY);
});

it('keeps the storage pool while a node that is neither recorded nor trusted has its Ceph cluster', async () => {
  const { addPool, enable, known, reports, finish } = await start(null);
  const addSurvivor = () => reports.set('n4', { report: { ceph: { fsid: OLD_FSID }, network: { links: [] } } });
  const conflict = { code: 'CONFLICT', message: expect.stringContaining('n4') };
  await addPool();
  addSurvivor();
  await expect(enable()).rejects.toMatchObject(conflict);

  reports.clear();
  await enable();
  addSurvivor();
  await expect(finish()).rejects.toMatchObject(conflict);
  expect(await known()).toMatchObject([{ ceph: { fsid: OLD_FSID } }]);
});
