// Tests the VM store against real etcd.

import { randomUUID } from 'node:crypto';
import type { Op } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { keysForKind } from '../../../platform/store/keys';
import { createVmsStore, type VmInventory, type VmRecord } from './vm';

const stopping = new AbortController();
const { signal } = stopping;
let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.14' });
});
afterAll(() => {
  stopping.abort();
  return server?.stop();
});

const buildRecord = (name: string): VmRecord => {
  const rest = {
    iso: null,
    seed: null,
    nics: [],
    ha: false,
    startOrder: 100,
    snapshots: [],
    createdAt: '2026-01-01T00:00:00.000Z',
    createdBy: 'ada',
  };
  return {
    v: 1,
    spec: { id: randomUUID(), name, project: 'default', cpus: 1, memoryBytes: 2 ** 24, disks: [], ...rest },
    node: 'n1',
    desired: 'running',
    task: null,
  };
};
const writeGuarded = async (inventory: VmInventory, ...ops: Op[]) =>
  (
    await server.client.txn(
      { compares: inventory.allocationGuard.compares, then: [...inventory.allocationGuard.then, ...ops] },
      { signal },
    )
  ).succeeded;

describe('reading all VM records', () => {
  it('lists unreadable records, and rejects a write that is based on an outdated read', async () => {
    const store = createVmsStore(createResources({ etcd: server.client }));
    await writeGuarded(await store.inventory(signal), store.put(buildRecord('m')), store.put(buildRecord('z')));

    const outdated = await store.inventory(signal);
    const junk = (key: string): Op => ({ kind: 'put', key, value: Buffer.from('{') });
    const others = [
      junk(keysForKind('compute/vms').getKey('broken')),
      junk(keysForKind('compute/vm-backups').getKey('other')),
    ];
    expect(await writeGuarded(outdated, store.put(buildRecord('a')), ...store.remove('z'), ...others)).toBe(true);
    expect(await writeGuarded(outdated, store.put(buildRecord('late')))).toBe(false);

    const current = await store.inventory(signal);
    expect(current.vms.map(({ value }) => value.spec.name)).toEqual(['a', 'm']);
    expect(current.unreadable).toEqual(['broken']);
    expect(await writeGuarded(current, store.put(buildRecord('b')))).toBe(true);
  });
});

describe('a tombstone', () => {
  it('covers the deleted VM, but not a later VM that was restored with its ID', async () => {
    const store = createVmsStore(createResources({ etcd: server.client }));
    const { spec } = buildRecord('deleted');
    await writeGuarded(await store.inventory(signal), store.putDeleted(spec));
    expect(await store.wasDeleted(spec, signal)).toBe(true);
    expect(await store.wasDeleted({ ...spec, createdAt: '2026-02-01T00:00:00.000Z' }, signal)).toBe(false);
  });
});
