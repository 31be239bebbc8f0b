// Tests the default MTU of a bridge network and the recovery from an unreadable record, against real etcd.

import { randomUUID } from 'node:crypto';
import { networkKind } from '@quorate/core/api/networks';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import { NO_RULES } from '@quorate/core/networks/network-rules';
import type { VmSpec } from '@quorate/core/vms/vm';
import type { Op } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { createResources } from '../../platform/resources/resource-store';
import { keysForResource } from '../../platform/store/keys';
import { createResourceWriter, getBuiltInFields, toJobMutation } from '../resources/api/writer';
import { createNetworksStore, networkResource } from '../resources/definitions/network';
import { createVmsStore } from '../resources/definitions/vm';
import { SHARED_POOL } from '../vms/testing/fake-nodes';
import { createNetworkMutations } from './service';

type Parameter = Parameters<typeof createNetworkMutations>;
const mutation = toJobMutation('ada', new AbortController().signal);

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.219' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

const putText = (key: string): Op => ({ kind: 'put', key, value: Buffer.from('{') });

/** Stores an unreadable record for a network that has a VM. */
const open = async (name: string) => {
  const resources = createResources({ etcd: server.client });
  const nic = { network: { ...DEFAULT_NETWORK, name }, mac: '52:54:00:00:00:01', address: null, forwards: [] };
  const spec: VmSpec = {
    ...{ id: randomUUID(), name: 'web', project: 'default', cpus: 1, memoryBytes: 2 ** 28, iso: null, seed: null },
    disks: [{ volume: { pool: SHARED_POOL, name: 'disk.qcow2', format: 'qcow2' }, sizeBytes: 2 ** 20, image: null }],
    ...{ nics: [nic], ha: false, startOrder: 100, snapshots: [], createdAt: '', createdBy: 'ada' },
  };
  const vm = createVmsStore(resources).put({ v: 1, spec, node: 'n1', desired: 'stopped', task: null });
  await server.client.txn({ compares: [], then: [vm, putText(keysForResource('networks').getKey(name))] });
  const events = { toPut: async () => putText('/event') };
  const context = { resources, events, clock: { now: () => 0 } } as unknown as Parameter[0];
  const writer = createResourceWriter(context, networkResource, {
    canUpdateBuiltIn: true,
    listBuiltIn: () => [{ ...DEFAULT_NETWORK, ...getBuiltInFields(networkKind, 'default') }],
  });
  const readBridgeReports = async () => [{ node: 'n1', details: [{ name: 'br0', mtu: 1_400, isVlanAware: false }] }];
  const service = createNetworkMutations(context, { writer, get: vi.fn(), listNodes: () => [], readBridgeReports });
  const setRules = () => service.update({ name, spec: { rules: NO_RULES } }, mutation);
  const readRules = async () => {
    const store = createNetworksStore(resources);
    await store.read(mutation.signal);
    return store.getRules().get(name);
  };
  return { resources, service, setRules, readRules, remove: () => service.delete({ name }, mutation) };
};

it('gives a bridge network the MTU of its bridge, unless a request sets another', async () => {
  const { resources, service } = await open('back');
  const readMtu = async () => (await createNetworksStore(resources).read(mutation.signal)).get('lan')?.value.mtu;
  const input = networkKind.createSchema.parse({ metadata: { name: 'lan' }, spec: { type: 'bridge', bridge: 'br0' } });
  await service.create(input, mutation);
  expect(await readMtu()).toBe(1_400);
  await service.update({ name: 'lan', spec: { mtu: 1_300 } }, mutation);
  expect(await readMtu()).toBe(1_300);
  await service.update({ name: 'lan', spec: { mtu: null } }, mutation);
  expect(await readMtu()).toBe(1_400);
});

describe('an unreadable network record', () => {
  it('is reset by a deletion if it belongs to a default network, although a VM is attached', async () => {
    const { setRules, remove, readRules } = await open('default');
    const hint = expect.stringContaining('Reset the network with "quorate network delete default"');
    await expect(setRules()).rejects.toMatchObject({ code: 'RECORD_UNREADABLE', hint });
    expect(await readRules()).toEqual({ allow: [], deny: ['0.0.0.0/0'] });
    await remove();
    expect(await readRules()).toBeUndefined();
    await setRules();
    await expect(remove()).rejects.toThrow('network default is built in and cannot be deleted');
  });

  it('of another network is not deleted while a VM is attached', async () => {
    const { setRules, remove } = await open('back');
    await expect(setRules()).rejects.toMatchObject({ hint: expect.stringContaining('Remove its NICs') });
    await expect(remove()).rejects.toMatchObject({ code: 'IN_USE', message: expect.stringMatching(/VMs: web$/) });
  });
});
