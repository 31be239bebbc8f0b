import { randomUUID } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { cephSecretContext } from '@quorate/core/storage/rbd';
import { startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { loadOrCreateClusterKey } from '@quorate/pki/cluster-key';
import { expect, it, onTestFinished } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { poolResource } from '../../resources/definitions/pool';
import { createKitStorageReader } from './recovery-kit';
import { createStorageStore } from './store';

const { signal } = new AbortController();

it('reads the connection of the replicated storage, and not that of another Ceph cluster', async () => {
  const server = await startServiceEtcd({ address: '127.0.167.41' });
  onTestFinished(() => server.stop());
  const dir = await mkdtemp(join(tmpdir(), 'quorate-kit-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const { key } = await loadOrCreateClusterKey(join(dir, 'cluster.key'));
  const etcd = server.client;
  const resources = createResources({ etcd });
  const addPool = (name: string, fsid: string) => {
    const put = resources.of(poolResource).put({
      ...{ v: 1, id: randomUUID(), name, createdAt: null, createdBy: null },
      ...{ place: { name, type: 'rbd', path: 'vms' }, nodes: ['n1'], isShared: true, supportsLocks: null },
      ceph: { fsid, monitors: ['10.0.0.1'], user: 'quorate' },
      encryptedSecret: key.cipher.encrypt(`key of ${name}`, cephSecretContext(name)),
    });
    return etcd.txn({ compares: [], then: [put] });
  };
  const reader = createKitStorageReader({ etcd, resources, clusterKey: () => key });
  const fsid = randomUUID();

  await addPool('external', randomUUID());
  expect(await reader.readIdentity(signal)).toBeUndefined();
  const record = { fsid, pool: 'managed', network: null, hosts: [], setUp: null, acknowledgedVersion: null };
  await createStorageStore(etcd).create('', { v: 1, ...record }, { signal });
  expect(await reader.readConnection(signal)).toBeUndefined();

  await addPool('managed', fsid);
  expect(await reader.readConnection(signal)).toEqual({
    fsid,
    storagePool: 'managed',
    cephPool: 'vms',
    monitors: ['10.0.0.1'],
    user: 'quorate',
    key: 'key of managed',
  });
  expect(await createKitStorageReader({ etcd, resources, clusterKey: () => null }).readIdentity(signal)).toMatchObject({
    fsid,
  });
});
