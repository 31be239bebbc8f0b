/** Recovers a VM on the new host of a replaced node, against real etcd and with fake nodes. */
import { randomUUID } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import type { VmSpec, Volume } from '@quorate/core/vms/vm';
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
let lostVolumes: string[];
beforeAll(async () => {
  server = await startServiceEtcd();
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
  replaced = fakeNode('n1');
  other = fakeNode('n2');
  unmounted = new Set();
  lostVolumes = [];
  for (const node of [replaced, other])
    node.registerHandlers = ({ handle }) =>
      handle(volumeCalls.inspect, async ({ volume }) => {
        if (unmounted.has(node.name)) throw new AppError('POOL_UNUSABLE', { message: 'not mounted' });
        return { sizeBytes: lostVolumes.includes(volume.name) ? null : 2 ** 20, freeBytes: 2 ** 40 };
      });
});

/** Records a VM as lost with n1, and returns a function that requests its recovery. */
const loseVm = async (generation = 1, spec = SPEC, backups: object = {}) => {
  const record: VmRecord = { v: 1, spec, node: 'n1', desired: 'running', task: null };
  const then = [createVmsStore(createResources({ etcd: server.client })).put(record)];
  await server.client.txn({ compares: [], then }, { signal });
  const options = { nodes: [replaced, other], generation, backups, confirmedOff: ['n2'] };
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

it('keeps an excluded disk that has survived, and creates a lost one empty', async () => {
  const toDisk = (slot: number) =>
    ({
      volume: { pool: SHARED_POOL, name: `data${slot}`, format: 'qcow2' },
      sizeBytes: 2 ** 20,
      image: null,
      slot,
      backup: false,
    }) as const;
  const spec = { ...SPEC, disks: [...SPEC.disks, toDisk(1), toDisk(2)] };
  const disks = spec.disks.map(({ sizeBytes }) => ({ virtualBytes: sizeBytes }));
  const devices = { disks: spec.disks, excludedDisks: spec.disks.slice(1) };
  const template = { ...spec, disks, devices, firmwareVolumes: [], includesSeed: false, settings: {} };
  let written: string[] = [];
  const restoreDisks = async ({ volumes }: { readonly volumes: readonly Volume[] }) => {
    written = volumes.map(({ name }) => name);
  };
  lostVolumes = ['web.qcow2', 'data2'];
  const recover = await loseVm(1, spec, { getVmTemplate: async () => template, restoreDisks });
  expect((await recover({ backup: 'nightly' })).changes).toEqual([
    'VM web: Disk 1 is excluded from the backup, and keeps its current data.',
    expect.stringMatching(/Disk 2 .* is created empty in pool nas/),
  ]);
  await expect.poll(() => written).toEqual([expect.stringContaining('-disk0-'), expect.stringContaining('-disk2-')]);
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
