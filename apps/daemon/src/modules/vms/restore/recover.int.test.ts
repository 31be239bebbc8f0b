/** Recovers a VM on the new host of a replaced node, against real etcd and with fake nodes. */
import { randomUUID } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import type { VmSpec } from '@quorate/core/vms/vm';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { createVmsStore, type VmRecord } from '../../resources/definitions/vm';
import { type FakeNode, fakeNode, SHARED_POOL, startReplica } from '../testing/fake-nodes';

const { signal } = new AbortController();
const SPEC: VmSpec = {
  ...{ id: randomUUID(), name: 'web', project: 'default', cpus: 1, memoryBytes: 2 ** 30, iso: null, seed: null },
  disks: [{ volume: { pool: SHARED_POOL, name: 'web.qcow2', format: 'qcow2' }, sizeBytes: 2 ** 20, image: null }],
  ...{ nics: [], snapshots: [], ha: false, startOrder: 100, createdAt: '', createdBy: 'ada' },
};

let server: ServiceEtcd;
let replaced: FakeNode;
let other: FakeNode;
/** The nodes that cannot use the shared pool. */
let unmounted: Set<string>;
beforeAll(async () => {
  server = await startServiceEtcd();
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
  replaced = fakeNode('n1');
  other = fakeNode('n2');
  unmounted = new Set();
  for (const node of [replaced, other])
    node.registerHandlers = ({ handle }) =>
      handle(volumeCalls.inspect, async () => {
        if (unmounted.has(node.name)) throw new AppError('POOL_UNUSABLE', { message: 'not mounted' });
        return { sizeBytes: 2 ** 20, freeBytes: 2 ** 40 };
      });
});

/** Records a VM as lost with n1, and returns a function that requests its recovery. */
const loseVm = async (generation = 1) => {
  const record: VmRecord = { v: 1, spec: SPEC, node: 'n1', desired: 'running', task: null };
  const then = [createVmsStore(createResources({ etcd: server.client })).put(record)];
  await server.client.txn({ compares: [], then }, { signal });
  const options = { nodes: [replaced, other], generation, confirmedOff: ['n2'] };
  const { lostVms, restoreHold } = startReplica(server.client, options);
  await restoreHold.untilEnded(signal);
  const request = { name: 'web', backup: null, lostNodes: ['n2'], start: true, copyFirst: false, isSameNode: true };
  return async (fields: object = {}) => {
    await lostVms.markLost(record, signal, { isHostReplaced: true });
    return lostVms.recover({ ...request, ...fields }, { actor: { name: 'ada' }, signal });
  };
};

it('does not restore a backup instead of a disk that only the new host cannot see', async () => {
  unmounted.add('n1');
  const recover = await loseVm();
  await expect(recover({ backup: 'old', fallbackPool: 'local' })).rejects.toThrow('has survived in storage pool nas');
  unmounted.clear();
  expect((await recover()).changes).toEqual(['VM web uses its existing disks, not a backup.']);
});

it('needs a backup if no node can use the shared pool', async () => {
  unmounted.add('n1').add('n2');
  await expect((await loseVm())()).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

it('does not recover a VM that runs on another node', async () => {
  other.vms.set(SPEC.id, { spec: SPEC, fence: '1', state: 'running' });
  await expect((await loseVm())()).rejects.toThrow('is running on host n2');
});

it('recovers a VM from restored data only if every other node responds or is vacant', async () => {
  other.isAlive = false;
  const recover = await loseVm(2);
  await expect(recover()).rejects.toThrow('may be running on n2');
  await expect(recover({ vacantNodes: ['n2'] })).resolves.toHaveProperty('jobId');
});

it('recovers a VM with a current record while another node is down', async () => {
  other.isAlive = false;
  await expect((await loseVm())()).resolves.toHaveProperty('jobId');
});
