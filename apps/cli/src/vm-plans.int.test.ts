// Tests the plans of actions on VMs, and the confirmations that show them.

import type { VmAction } from '@quorate/core/api/vm-plans';
import type { CreateVmInput } from '@quorate/core/api/vms';
import { beforeAll, expect, it } from 'vitest';
import { useSimulatedReplica } from './testing/simulated-replica';

const {
  run: quorate,
  runRemote,
  getCluster,
} = useSimulatedReplica({ replicas: 3, runsVms: true, hasHostService: true });
const plan = async (names: string[], action: VmAction) =>
  (await getCluster().api.vms.planAction.query({ names, action })).vms;

beforeAll(async () => {
  const { api, createVm } = getCluster();
  await api.projects.create.mutate({ metadata: { name: 'shop' }, spec: { pools: ['*'] } });
  await createVm('app', { pool: 'local', powerState: 'stopped' }, { project: 'shop' });
  await createVm('web', { pool: 'shared', ha: false });
  await createVm('db', { pool: 'local', powerState: 'stopped', deletionProtection: true });
}, 120_000);

it('plans each action without changing a VM or creating a job', async () => {
  const { api } = getCluster();
  const read = async () =>
    (await api.vms.list.query({})).items.map(({ metadata, status }) => [metadata.generation, status.task]);
  const before = await read();
  const expected: [VmAction, string[]][] = [
    [{ type: 'start' }, ['db']],
    [{ type: 'shutdown' }, ['web']],
    [{ type: 'stop' }, ['web']],
    [{ type: 'reboot' }, ['web']],
    [{ type: 'migrate' }, ['web', 'db']],
    [{ type: 'delete' }, ['web']],
    [{ type: 'enable-ha' }, ['web']],
    [{ type: 'undo-restore' }, []],
    [{ type: 'snapshot', snapshot: 'a', memory: true }, ['web']],
    [{ type: 'clone', as: 'copy', start: false }, ['web', 'db']],
  ];
  for (const [action, possible] of expected) {
    const plans = await plan(['web', 'db', 'missing'], action);
    const names = plans.flatMap(({ name, rejection }) => (rejection === null ? name : []));
    expect(names, JSON.stringify([action, plans])).toEqual(possible);
  }
  expect(await read()).toEqual(before);
});

it('plans the changes of disks and devices with the rules of their requests', async () => {
  const { api, createVm, finish } = getCluster();
  await createVm('data', { pool: 'shared', ha: true, powerState: 'stopped' });
  await finish(api.vms.addDisk.mutate({ name: 'data', bus: 'sata' }));
  await api.devices.create.mutate({
    metadata: { name: 'ssd' },
    spec: {
      type: 'pci',
      mappings: [
        { node: (await api.vms.get.query({ name: 'data' })).status.node, address: '0000:02:00.0', id: '144d:a80a' },
      ],
      projects: ['default'],
    },
  });
  const describe = async (action: VmAction) =>
    (await plan(['data'], action)).map(({ rejection, effects }) => rejection?.message ?? effects.join(' ')).join();
  const readGeneration = async () => (await api.vms.get.query({ name: 'data' })).metadata.generation;
  const before = await readGeneration();
  expect(await describe({ type: 'detach-disk', disk: 0 })).toContain('system disk');
  expect(await describe({ type: 'detach-disk', disk: 1 })).toContain('SATA disks cannot be hot-plugged');
  expect(await describe({ type: 'attach-disk', disk: 2 })).toContain('has no disk 2');
  expect(await describe({ type: 'delete-disk', disk: 1 })).toContain('is attached');
  expect(await describe({ type: 'set-devices', devices: [{ name: 'ssd' }] })).toContain('high availability');
  expect(await describe({ type: 'set-devices', devices: [] })).toBe('');
  expect(await readGeneration()).toBe(before);
});

it('names a protected VM, and leaves it out of the confirmation', async () => {
  const { err } = await quorate('vm delete web db');
  expect(err).toMatch(/web: The VM is powered off and deleted with 1 disk.*db is left out: .*deleting web requires/s);
});

it('rejects a revert before the confirmation', async () => {
  expect((await quorate('vm snapshot revert web missing')).err).toContain('has no snapshot named missing');
});

it('allocates the same disk space in the list and in the summary, without snapshots', async () => {
  const { api, finish } = getCluster();
  await finish(api.vms.snapshot.mutate({ name: 'web', snapshot: 'before' }));
  const { used } = await api.vms.list.query({});
  expect(used.allocatedDiskBytes).toBe((await api.vms.summary.query()).storageBytes.allocated);
  expect(used.allocatedDiskBytes).toBeLessThan(used.diskBytes);
});

it('shows a plan only to a developer of the project', async () => {
  const projectRoles = { shop: 'developer', default: 'viewer' } as const;
  const token = await getCluster().api.access.tokens.create.mutate({ name: 'dev', role: 'member', projectRoles });
  const asMember = async (line: string) => (await runRemote(line, { env: { QUORATE_TOKEN: token.plaintext } })).err;
  expect(await asMember('vm delete app.shop')).toContain('app.shop: The VM is deleted with 1 disk.');
  expect(await asMember('vm delete web --project default')).toContain('FORBIDDEN');
});

it('plans the pool and the high availability of a new VM as its creation does', async () => {
  const { api } = getCluster();
  const planStorage = (spec: CreateVmInput['spec']) => api.vms.planStorage.query({ metadata: { name: 'new' }, spec });
  await api.pools.update.mutate({ name: 'shared', spec: { default: true } });
  expect(await planStorage({})).toEqual({ defaultPool: 'shared', ha: true, haPool: 'shared', haRejection: null });
  const placement = { requiredNodeSelectors: ['zone=moon'] };
  expect(await planStorage({ placement })).toMatchObject({ defaultPool: null, ha: false });
  expect(await planStorage({ ha: false })).toMatchObject({ defaultPool: 'shared', ha: false, haRejection: null });
  for (const [spec, reason] of [
    [{ disks: [{}, { pool: 'local' }] }, 'local is not shared'],
    [{ devices: [{ name: 'ssd' }] }, 'hardware cannot fail over'],
  ] satisfies [CreateVmInput['spec'], string][])
    expect(await planStorage(spec)).toMatchObject({
      ha: false,
      haRejection: { message: expect.stringContaining(reason) },
    });
});
