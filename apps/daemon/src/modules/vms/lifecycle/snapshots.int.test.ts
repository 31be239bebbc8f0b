/** Tests the plan of a revert, against etcd and with a fake node. */

import { randomUUID } from 'node:crypto';
import { GIB } from '@quorate/core/units';
import { VmSpecSchema } from '@quorate/core/vms/vm';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { createVmsStore } from '../../resources/definitions/vm';
import { dryRun } from '../plans/dry-run';
import { fakeNode, SHARED_POOL, startReplica } from '../testing/fake-nodes';

const { signal } = new AbortController();
const MEMORY = {
  volumeName: 'memory.raw',
  storedBytes: GIB,
  sizeBytes: GIB,
  cpus: 1,
  machineType: 'pc-q35-7.2',
  settings: {},
  accel: 'tcg',
  nics: [],
  networkBackend: 'user',
};

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.113' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

const planRevert = async (memoryBytes: number) => {
  const spec = VmSpecSchema.parse({
    ...{ id: randomUUID(), name: 'web', project: 'default', cpus: 1, memoryBytes, iso: null, seed: null, nics: [] },
    ...{ ha: false, startOrder: 100, createdAt: '', createdBy: 'ada' },
    disks: [{ volume: { pool: SHARED_POOL, name: 'web.qcow2', format: 'qcow2' }, sizeBytes: GIB, image: null }],
    snapshots: [{ name: 'live', createdAt: '', hasMemory: true, memory: MEMORY, disks: [{ slot: 0, bus: 'virtio' }] }],
  });
  const store = createVmsStore(createResources({ etcd: server.client }));
  const put = store.put({ v: 1, spec, node: 'n1', desired: 'stopped', task: null });
  await server.client.txn({ compares: [], then: [put] }, { signal });
  const { vms } = startReplica(server.client, { nodes: [fakeNode('n1')] });
  const caller = { actor: { name: 'ada' }, signal };
  return dryRun(caller, (context) => vms.revert({ name: 'web', snapshot: 'live' }, context));
};

it('says that a VM resumes from a snapshot with memory', async () => {
  expect(await planRevert(GIB)).toEqual([expect.stringContaining('resumes from the saved memory')]);
});

it('rejects a snapshot with memory after the memory size has changed', async () => {
  await expect(planRevert(2 * GIB)).rejects.toThrow('its earlier size of 1 vCPU and 1024 MiB');
});
