import { randomUUID } from 'node:crypto';
import { startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { expect, it, onTestFinished } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { poolResource } from '../../resources/definitions/pool';
import { createStorageStore } from '../../storage/replicated/store';
import type { Existing, PlanContext } from '../kind-handler';
import { storagePoolHandler as handler } from './storage-pool';

const { signal } = new AbortController();

it('leaves the nodes, the monitors and the deletion of its pool to the replicated storage', async () => {
  const server = await startServiceEtcd({ address: '127.0.167.47' });
  onTestFinished(() => server.stop());
  const etcd = server.client;
  const resources = createResources({ etcd });
  const fsid = randomUUID();
  const record = { fsid, pool: 'managed', network: null, hosts: [], setUp: null, job: null, acknowledgedVersion: null };
  await createStorageStore(etcd).create('', { v: 1, ...record }, { signal });
  const context = { etcd, resources, signal, desired: () => new Map() } as unknown as PlanContext;
  const addPool = async (name: string, poolFsid: string) => {
    const put = resources.of(poolResource).put({
      ...{ v: 1, id: randomUUID(), name, createdAt: null, createdBy: null, encryptedSecret: 'key' },
      ...{ place: { name, type: 'rbd', path: 'vms' }, nodes: [], isShared: true, supportsLocks: null },
      ceph: { fsid: poolFsid, monitors: ['10.0.0.1'], user: 'quorate' },
    });
    await etcd.txn({ compares: [], then: [put] });
    const listed = (await handler.list(context)).find((pool) => pool.name === name) as Existing<'StoragePool'>;
    return { ...listed, spec: { ...listed.spec, nodes: ['n1'] } };
  };

  const external = await addPool('external', randomUUID());
  expect(handler.toExport?.(external, context)).toEqual(external.spec);
  expect(handler.remove(external, context)).toHaveLength(1);

  const current = await addPool('managed', fsid);
  const spec = { type: 'rbd', path: 'vms', shared: true } as const;
  expect(handler.toExport?.(current, context)).toStrictEqual(spec);
  expect(await handler.resolve?.({ ...current, spec, current }, context)).toEqual(current.spec);
  await expect(handler.resolve?.({ ...current, current }, context)).rejects.toThrow('replicated storage manages');
  await expect(handler.resolve?.({ ...current, spec, current: undefined }, context)).rejects.toMatchObject({
    hint: expect.stringContaining('quorate storage enable'),
  });
  expect(handler.remove(current, context)).toEqual([]);
});
