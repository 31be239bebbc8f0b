// Tests which operations may give a pool with VM backups to a node that is not trusted, against real etcd.

import { randomBytes, randomUUID } from 'node:crypto';
import { poolKind } from '@quorate/core/api/pools';
import type { Op } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, afterEach, assert, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { createNodesApi } from '../../hosts/nodes/api';
import { toNodeInfoWithTrust } from '../../nodes/info';
import { buildNodeRecord, createNodesStore } from '../../resources/definitions/node';
import { createPoolsStore } from '../../resources/definitions/pool';
import { createVmsStore } from '../../resources/definitions/vm';
import { createVmBackupsStore, type VmBackupRecord } from '../../resources/definitions/vm-backup';
import { createBackupRecord } from '../../vm-backups/testing/backup-record';
import { warnAboutExposedBackups } from './backup-exposure';
import type { PoolsDeps } from './deps';
import { DIRECTORY_CONTROLLER } from './directory';
import { createPools } from './pools';
import * as probe from './probe';
import { reconnectPool } from './reconnect';

const { signal } = new AbortController();
const idempotency = { seed: () => randomBytes(32), isRetry: false };
const mutation = { actor: { name: 'ada' }, audit: { change: () => undefined }, idempotency, signal };
const NAS = { name: 'nas', type: 'dir', path: '/mnt/nas/backups' } as const;
const FACTS = { cpus: 1, memoryBytes: 1, arch: 'x64', accel: null, qemuVersion: null, quorateVersion: '0.5.0' };
const rejection = (...nodes: string[]) => ({ code: 'BACKUP_LOCATION_UNTRUSTED', data: { pool: 'nas', nodes } });
const warning = (nodes: string) => ({
  code: 'VM_BACKUP_REPOSITORY_EXPOSED',
  message: expect.stringContaining(`storage pool nas on these hosts, which are not trusted: ${nodes}.`),
  steps: ['copy-vm-backup', 'trust-host'].map((action) => expect.objectContaining({ action })),
});

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.120' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());
afterEach(() => void vi.restoreAllMocks());

/** Creates the replica r0, the nodes n1 and n2, which are not trusted, and the pool `nas` on `poolNodes`. */
const createCluster = async (poolNodes: string[], isShared = true) => {
  const etcd = server.client;
  const resources = createResources({ etcd });
  const write = (op: Op) => etcd.txn({ compares: [], then: [op] });
  const nodesStore = createNodesStore(etcd, resources);
  const deps = {
    etcd,
    resources,
    signal,
    generation: 1,
    events: { record: () => undefined, toPut: async () => nodesStore.removeLiveness('unused') },
    clock: { now: () => 0, monotonic: () => 0 },
    gate: { pass: () => signal },
    links: { call: async () => ({}), connectedNodes: () => [], statusTimeoutMs: () => 45_000 },
    store: createPoolsStore(resources),
    vms: createVmsStore(resources),
    backups: createVmBackupsStore(etcd),
    nodes: async () => (await nodesStore.list(signal)).map((record) => toNodeInfoWithTrust(record, 1)),
  } as unknown as PoolsDeps;
  for (const name of ['r0', 'n1', 'n2'])
    await write(nodesStore.put(buildNodeRecord({ name, publicKeyPem: name === 'r0' ? null : 'KEY', facts: FACTS }, 0)));
  const created = { id: randomUUID(), createdAt: '2026-01-01T00:00:00.000Z', createdBy: 'ada' };
  const fields = { name: 'nas', place: NAS, nodes: poolNodes, isShared, supportsLocks: null };
  await write(deps.store.pools.put({ v: 1, ...fields, ...created }));
  const pools = createPools(deps);
  const nodes = createNodesApi({
    ...deps,
    store: nodesStore,
    getPoolsByNode: async () => () => [],
    getNetworksByNode: async () => () => [],
    describeNodeNetwork: () => undefined,
    countUnmanagedVms: () => 0,
    warnAboutExposedBackups: warnAboutExposedBackups.bind(null, deps),
  } as unknown as Parameters<typeof createNodesApi>[0]);
  return {
    deps,
    nodes,
    pools,
    probePool: vi.spyOn(probe, 'probePool').mockResolvedValue({ supportsLocks: true }),
    setNodes: (...names: string[]) => pools.update({ name: 'nas', spec: { nodes: names } }, mutation),
    setTrust: (name: string, trusted: boolean) => nodes.setTrust({ name, trusted }, mutation),
    putBackup: (node: string, phase: VmBackupRecord['phase'] = 'kept') => {
      const record = createBackupRecord(1, { phase, place: { kind: 'node', node, pool: NAS } });
      return write(deps.backups.put(record.id, record));
    },
  };
};

it.each(['creating', 'kept', 'deleted'] as const)(
  'adds only trusted nodes to a shared pool with a backup in the phase %s',
  async (phase) => {
    const { pools, probePool, putBackup, setNodes, setTrust } = await createCluster(['r0']);
    await putBackup('r0', phase);
    await expect(setNodes('r0', 'n1')).rejects.toMatchObject({
      ...rejection('n1'),
      hint: expect.stringContaining('quorate host set --trust n1'),
    });
    expect(probePool).not.toHaveBeenCalled();
    expect((await pools.get('nas', signal)).spec.nodes).toEqual(['r0']);
    expect((await setTrust('n1', true)).warnings).toBeUndefined();
    expect((await setNodes('r0', 'n1')).warnings).toBeUndefined();
  },
);

it('adds any node to a shared pool without backups', async () => {
  const { setNodes } = await createCluster(['r0']);
  expect((await setNodes('r0', 'n1')).warnings).toBeUndefined();
});

it('adds any node to a pool that is not shared, and keeps the node that has the backups', async () => {
  const { putBackup, setNodes } = await createCluster(['r0'], false);
  await putBackup('r0');
  expect((await setNodes('r0', 'n1')).warnings).toBeUndefined();
  await expect(setNodes('n1')).rejects.toMatchObject({ code: 'IN_USE' });
});

it('rejects the node if the first backup starts while the pool is probed', async () => {
  const { probePool, putBackup, setNodes } = await createCluster(['r0']);
  probePool.mockImplementation(() => putBackup('r0', 'creating').then(() => ({ supportsLocks: true })));
  await expect(setNodes('r0', 'n1')).rejects.toMatchObject(rejection('n1'));
});

it('rejects a new shared pool that contains the directory of the backups', async () => {
  const { pools, putBackup } = await createCluster(['r0']);
  await putBackup('r0');
  vi.spyOn(DIRECTORY_CONTROLLER, 'create').mockResolvedValue({ supportsLocks: true });
  const create = (name: string, path: string, nodes: string[]) =>
    pools.create(poolKind.createSchema.parse({ metadata: { name }, spec: { path, nodes, shared: true } }), mutation);
  await expect(create('parent', '/mnt/nas', ['r0', 'n1'])).rejects.toMatchObject(rejection('n1'));
  await create('sibling', '/mnt/nas/back', ['r0', 'n1']);
  await create('unrelated', '/mnt/nas', ['n1', 'n2']);
});

it('revokes trust with a warning, and then lets the nodes leave the pool one at a time', async () => {
  const { pools, putBackup, setNodes, setTrust } = await createCluster(['n1', 'n2', 'r0']);
  await setTrust('n1', true);
  await setTrust('n2', true);
  await putBackup('n1', 'deleted');
  const revoked = await setTrust('n1', false);
  expect(revoked.status.isTrusted).toBeFalsy();
  expect(revoked.warnings).toEqual([warning('n1')]);
  await setTrust('n2', false);
  expect((await setNodes('n2', 'r0')).warnings).toEqual([warning('n2')]);
  expect((await setNodes('r0')).warnings).toBeUndefined();
  await expect(pools.delete({ name: 'nas', confirm: 'nas' }, mutation)).rejects.toMatchObject({ code: 'IN_USE' });
});

it('asks before it ends the trust in a host that keeps the key of a Ceph pool', async () => {
  const { deps, nodes, setTrust } = await createCluster(['n1', 'r0']);
  const pool = (await deps.store.pools.get('nas', signal))?.value ?? assert.fail();
  const ceph = { fsid: 'f', monitors: [], user: 'quorate' };
  await server.client.txn({ compares: [], then: [deps.store.pools.put({ ...pool, ceph })] });
  const consent = vi.fn(async () => ({ compares: [], then: [] }));
  for (const name of ['n1', 'n2']) {
    await setTrust(name, true);
    await nodes.setTrust({ name, trusted: false }, { ...mutation, consent });
  }
  expect(consent.mock.calls).toMatchObject([
    [{ consequences: [{ type: 'pool-access-remains', subject: 'n1/nas' }] }, signal],
    [{ consequences: [] }, signal],
  ]);
});

it('connects a pool in a site restore, and warns about the nodes that are not trusted', async () => {
  const { deps, pools, putBackup } = await createCluster(['lost']);
  await putBackup('lost');
  expect(await reconnectPool(deps, { name: 'nas', nodes: ['r0', 'n1'] }, signal)).toEqual([warning('n1')]);
  expect((await pools.get('nas', signal)).spec.nodes).toEqual(['r0', 'n1']);
});
