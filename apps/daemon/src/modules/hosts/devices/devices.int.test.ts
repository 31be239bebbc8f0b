/** Tests named devices and the VMs that reserve them, against real etcd and with fake nodes. */
import { createHash, randomUUID } from 'node:crypto';
import { deviceKind } from '@quorate/core/api/devices';
import { HOST_CALLS } from '@quorate/core/api/host-service';
import { projectKind } from '@quorate/core/api/projects';
import { vmKind } from '@quorate/core/api/vms';
import type { DeviceReservation, HostDevice } from '@quorate/core/hosts/devices';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import type * as z from 'zod';
import { createConsent } from '../../../platform/consent/consent';
import { createResources } from '../../../platform/resources/resource-store';
import { keysForResource } from '../../../platform/store/keys';
import type { HostCalls } from '../../nodes/host-service/calls';
import type { ClusterHost } from '../../nodes/host-service/cluster-hosts';
import { admitVmDevices } from '../../resources/admission/vm-devices';
import { deviceResource } from '../../resources/definitions/device';
import { createVmsStore } from '../../resources/definitions/vm';
import { toBackupDevices } from '../../resources/definitions/vm-backup-devices';
import { fakeNode, startReplica } from '../../vms/testing/fake-nodes';
import { findMissingDevices } from './mappings';
import { withReservations } from './reservations';
import { createDevicesServices } from './service';

const { signal } = new AbortController();
const ID = '10de:2204';
const FREE = { type: 'pci', id: ID, description: '', driver: null, problem: null, vm: null } as const;
const HARDWARE: HostDevice[] = [
  { ...FREE, address: '0000:01:00.0', iommuGroup: 1 },
  { ...FREE, address: '0000:01:00.1', iommuGroup: 1 },
  { ...FREE, address: '0000:02:00.0', iommuGroup: 2, contents: 'LVM2_member on /dev/sdb' },
  { ...FREE, address: '0000:03:00.0', iommuGroup: 3, problem: "is the host's boot display" },
  { ...FREE, type: 'usb', address: '1-1', iommuGroup: 2 },
];
const on = (node: string, address = '0000:01:00.0') => ({ node, address, id: ID });
const GPU = [{ name: 'gpu' }];
const echo = (() => ({ call: async (_: string, input: unknown) => input })) as unknown as HostCalls;

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.187' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

const request = () => {
  const key = randomUUID();
  const seed = (label: string) => createHash('sha256').update(`${key} ${label}`).digest();
  return { actor: { name: 'ada' }, audit: { change: () => undefined }, signal, idempotency: { seed, isRetry: false } };
};
type DeviceSpec = Partial<z.input<typeof deviceKind.spec>>;

const setUp = (options: Partial<Parameters<typeof startReplica>[1]> = {}) => {
  const nodes = ['n1', 'n2'].map(fakeNode);
  const replica = startReplica(server.client, { nodes, ...options });
  const resources = createResources({ etcd: server.client });
  /** The addresses in each call of `recordDeviceDisks`. */
  const recorded: (string | undefined)[][] = [];
  const call = async (name: string, { reserved = [] }: { reserved?: DeviceReservation[] }) => {
    if (name === 'recordDeviceDisks') recorded.push(reserved.map(({ selector }) => selector.address));
    return { pciProblem: null, devices: HARDWARE };
  };
  const { devices } = createDevicesServices(
    { resources, clock: systemClock },
    {
      calls: withReservations((() => ({ call })) as unknown as HostCalls, resources),
      listHosts: async () => nodes.map(({ name }) => ({ name, node: {} }) as ClusterHost),
      refresh: async () => undefined,
    },
  );
  const toSpec = (spec: DeviceSpec) =>
    deviceKind.spec.parse({ type: 'pci', mappings: [on('n2')], projects: ['default'], ...spec });
  const readVm = async (name: string) => (await createVmsStore(resources).get(name, signal))?.value;
  const create = (name: string, spec: z.input<typeof vmKind.spec> = {}, { vms } = replica) => {
    const [shortName, project] = name.split('.');
    const metadata = { name: shortName, project };
    const input = { metadata, spec: { pool: 'nas', nics: [], memory: '64MiB', devices: GPU, ...spec } };
    return vms.create(vmKind.createSchema.parse(input), request());
  };
  const settle = (name: string) =>
    expect
      .poll(() => readVm(name).then((vm) => vm?.task?.isDone !== false && vm?.change?.state !== 'pending'), {
        timeout: 45_000,
      })
      .toBe(true);
  return {
    ...{ ...replica, nodes, resources, devices, readVm, create, settle, recorded },
    name: (name: string, spec: DeviceSpec = {}) =>
      devices.create({ metadata: { name }, spec: toSpec(spec) }, request()),
    change: (spec: DeviceSpec) => devices.update({ name: 'gpu', spec: toSpec(spec) }, request()),
    addProject: (name: string) =>
      replica.projects.create(
        projectKind.createSchema.parse({ metadata: { name }, spec: { pools: ['*'] } }),
        request(),
      ),
  };
};

describe('naming hardware', () => {
  it('rejects hardware that is missing, needed by the host, or inseparable from another mapping', async () => {
    const { name } = setUp();
    await name('gpu', { mappings: [on('n1'), on('n1', '0000:02:00')] });
    const expectCode = (code: string, spec: DeviceSpec) => expect(name('other', spec)).rejects.toMatchObject({ code });
    await expectCode('DEVICE_MISSING', { mappings: [{ ...on('n2'), id: '8086:0001' }] });
    await expectCode('DEVICE_UNUSABLE', { mappings: [on('n2', '0000:03:00.0')] });
    await expectCode('CONFLICT', { mappings: [on('n1', '0000:01:00.1')] });
    await expectCode('CONFLICT', { mappings: [on('n2'), on('n2')] });
    await expectCode('CONFLICT', { type: 'usb', mappings: [on('n1', '1-1')] });
    await expectCode('NOT_FOUND', { projects: ['unknown'] });
  });

  it('needs consent for each new mapping whose disks contain data', async () => {
    const { devices } = setUp();
    const withConsent = (confirmation?: string) => ({
      ...request(),
      consent: createConsent({ protection: { read: vi.fn() }, confirmation, onAccepted: vi.fn() }),
    });
    const toSpec = (...addresses: string[]) =>
      deviceKind.spec.parse({ type: 'pci', mappings: addresses.map((address) => on('n1', address)) });
    const spec = toSpec('0000:01:00', '0000:02:00');
    const rejection = {
      code: 'CONSEQUENCES_NOT_ACCEPTED',
      message: expect.stringContaining('LVM2_member on /dev/sdb'),
    };
    await expect(devices.create({ metadata: { name: 'hba' }, spec }, withConsent())).rejects.toMatchObject(rejection);
    await devices.create({ metadata: { name: 'hba' }, spec: toSpec('0000:01:00') }, withConsent());
    await expect(devices.update({ name: 'hba', spec }, withConsent())).rejects.toMatchObject(rejection);
    await devices.update({ name: 'hba', spec }, withConsent('all'));
    await devices.update({ name: 'hba', spec: { ...spec, projects: ['default'] } }, withConsent());
  });

  it('accepts one of two concurrent names for the same IOMMU group', async () => {
    const { name } = setUp();
    const results = await Promise.allSettled([name('a'), name('b', { mappings: [on('n2', '0000:01:00.1')] })]);
    expect(results.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
  });

  it('sends the stored mappings to the host before it adds a mapping, and after every change of a mapping', async () => {
    const { name, change, devices, recorded } = setUp();
    await name('gpu');
    await change({ mappings: [on('n2', '0000:02:00.0')] });
    await change({ mappings: [on('n2', '0000:02:00.0')], projects: [] });
    await devices.delete({ name: 'gpu' }, request());
    expect(recorded).toEqual([[], ['0000:01:00.0'], ['0000:01:00.0'], ['0000:02:00.0'], []]);
  });

  it('reports a mapping whose hardware is gone, until it returns', () => {
    const definitions = new Map([['gpu', { type: 'pci', mappings: [on('n1'), on('n2')], projects: [] } as const]]);
    expect(findMissingDevices(definitions, new Map([['n1', []]]))).toMatchObject([{ host: 'n1', device: 'gpu' }]);
    expect(findMissingDevices(definitions, new Map([['n1', HARDWARE]]))).toEqual([]);
  });
});

describe('a VM with a device', () => {
  it('gets its own hardware when six requests for three devices reach two replicas', async () => {
    const { name, create, nodes, devices } = setUp();
    const second = startReplica(server.client, { nodes });
    await name('gpu', { mappings: [on('n1'), on('n1', '0000:02:00.0'), on('n2')] });
    const results = await Promise.allSettled(
      [0, 1, 2, 3, 4, 5].map((index) =>
        create(`vm${index}`, { powerState: 'stopped' }, index % 2 ? second : undefined),
      ),
    );
    const errors = results.flatMap((result) => (result.status === 'rejected' ? [result.reason.code] : []));
    expect(errors).toEqual(Array(3).fill('NODE_UNSCHEDULABLE'));
    const { status } = await devices.get('gpu', signal);
    expect([status.available, status.vms.map(({ mapping }) => mapping).sort()]).toEqual([0, [0, 1, 2]]);
  });

  it('is planned again, and not rejected, if another VM has taken its hardware since the plan', async () => {
    const { name, create, resources, readVm } = setUp();
    const readGuard = async () => (await createVmsStore(resources).inventory(signal)).allocationGuard;
    await name('gpu');
    const outdated = await readGuard();
    await create('a', { powerState: 'stopped' });
    const rival = await readVm('a');
    if (rival === undefined) throw new Error('VM a was not created');
    const write = { before: undefined, after: { ...rival, spec: { ...rival.spec, id: randomUUID(), name: 'b' } } };
    const current = { ...write, allocationGuard: await readGuard() };
    await expect(admitVmDevices(resources, current, signal)).rejects.toMatchObject({ code: 'IN_USE' });
    expect(await admitVmDevices(resources, { ...write, allocationGuard: outdated }, signal)).toBe(outdated);
  });

  it('is rejected if the grant is revoked between its plan and its commit', async () => {
    let revoke = async (): Promise<unknown> => undefined;
    const { name, change, create } = setUp({ beforeCommit: () => revoke() });
    await name('gpu');
    revoke = () => change({ projects: [] });
    await expect(create('a')).rejects.toMatchObject({ code: 'PROJECT_RESTRICTED' });
  });

  it('keeps its grant and its hardware until it is stopped and gives them up', async () => {
    const { name, change, create, settle, vms, devices, readVm } = setUp();
    await name('gpu');
    expect(await create('a')).toMatchObject({ node: 'n2', warnings: [{ code: 'VM_HAS_DEVICES' }] });
    await settle('a');
    await expect(change({ projects: [] })).rejects.toThrow('cannot revoke device gpu from project default');
    await expect(change({ mappings: [] })).rejects.toMatchObject({ code: 'IN_USE' });
    await expect(devices.delete({ name: 'gpu' }, request())).rejects.toMatchObject({ code: 'IN_USE' });
    await change({ mappings: [on('n2', '0000:02:00.0'), on('n2')] });
    await vms.update({ name: 'a', spec: { devices: [{ name: 'gpu', boot: true }] } }, request());
    expect((await readVm('a'))?.spec.devices).toMatchObject([{ address: '0000:01:00.0', boot: true }]);
    const remove = () => vms.update({ name: 'a', spec: { devices: [] } }, request());
    await expect(remove()).rejects.toMatchObject({ code: 'VM_STATE' });
    await vms.stop({ name: 'a', force: true }, request());
    await settle('a');
    await remove();
    await devices.delete({ name: 'gpu' }, request());
  });

  it('is named in every call that lists or erases the disks of its host, while it is stopped', async () => {
    const { name, create, settle, resources } = setUp();
    await name('gpu');
    await create('a', { powerState: 'stopped' });
    await settle('a');
    const calls = withReservations(echo, resources);
    const reserved = [{ device: 'gpu', vm: 'a', selector: { type: 'pci', id: ID, address: '0000:01:00.0' } }];
    for (const call of ['listDisks', 'createDiskPool', 'replaceMirrorDisk', 'wipeDisks', 'createOsd'] as const)
      expect(await calls('n2').call(call, {}, signal)).toMatchObject({ reserved });
    expect(HOST_CALLS.listDisks.input.parse(await calls('n2').call('listDisks', {}, signal))).toEqual({ reserved });
    expect(await calls('n1').call('listDisks', {}, signal)).toEqual({ reserved: [] });
    expect(await calls('n2').call('listDevices', {}, signal)).toEqual({});
  });

  it('keeps its disks reserved while the mapping is changed to a new address', async () => {
    const { name, change, resources } = setUp();
    await name('gpu');
    await change({ mappings: [on('n2', '0000:02:00.0')] });
    expect(await withReservations(echo, resources)('n2').call('listDisks', {}, signal)).toEqual({
      reserved: [{ device: 'gpu', selector: { type: 'pci', id: ID, address: '0000:02:00.0' } }],
    });
  });

  it('keeps its disks and its mapping while its record is unreadable', async () => {
    const { name, create, settle, change, devices, resources, addProject } = setUp();
    const corrupt = (plural: string, record: string) => {
      const key = keysForResource(plural).getKey(record);
      return server.client.txn({ compares: [], then: [{ kind: 'put', key, value: Buffer.from('{}') }] }, { signal });
    };
    const listDisks = () => withReservations(echo, resources)('n2').call('listDisks', {}, signal);
    await name('gpu');
    await create('a', { powerState: 'stopped' });
    await settle('a');
    await corrupt(vmKind.plural, 'a');
    expect.soft(await listDisks()).toMatchObject({ reserved: [{ selector: { address: '0000:01:00.0' } }] });
    const error = { code: 'IN_USE', message: expect.stringContaining('VM a') };
    await expect(change({ mappings: [on('n1')] })).rejects.toMatchObject(error);
    await expect(devices.delete({ name: 'gpu' }, request())).rejects.toMatchObject(error);
    await expect(create('b', { powerState: 'stopped' })).rejects.toMatchObject(error);
    await addProject('lab');
    await change({ projects: ['default', 'lab'] });
    await expect(create('b.lab', { powerState: 'stopped' })).rejects.toThrow('may belong to a VM of another project,');
    await change({ projects: [] });
    await corrupt(deviceKind.plural, 'gpu');
    await expect(listDisks()).rejects.toMatchObject({ code: 'RECORD_UNREADABLE' });
  });

  it('says in advance that it cannot migrate, fail over or save its memory', async () => {
    const { name, create, settle, vms, planDrain } = setUp();
    await name('gpu', { mappings: [on('n1'), on('n2')] });
    await expect(create('a', { ha: true })).rejects.toThrow('cannot have both high availability and the device gpu');
    await create('a', { node: 'n2' });
    await settle('a');
    const pinned = 'must stay on host n2, because it has the device gpu';
    await expect(vms.planMigration({ name: 'a' }, signal)).rejects.toThrow(pinned);
    expect((await planDrain('n2', signal)).vms).toMatchObject([
      { method: 'stop', reason: expect.stringContaining(pinned) },
    ]);
    await expect(vms.snapshot({ name: 'a', snapshot: 's', memory: true }, request())).rejects.toThrow(
      'cannot be saved',
    );
    await vms.stop({ name: 'a', force: true }, request());
    await settle('a');
    await expect(vms.update({ name: 'a', spec: { ha: true } }, request())).rejects.toThrow('cannot have both');
  });

  it('passes no device to a clone or a restored VM', async () => {
    let template: object = {};
    const { name, create, settle, vms, readVm } = setUp({
      backups: { locateBackup: async () => ({}), getVmTemplate: async () => template },
    });
    await name('gpu', { mappings: [on('n2'), on('n2', '0000:02:00.0')] });
    await create('a', { powerState: 'stopped' });
    await settle('a');
    const { spec } = (await readVm('a')) ?? expect.fail('the VM does not exist');
    const disks = [{ virtualBytes: 2 ** 20 }];
    template = { ...spec, settings: spec, disks, networks: [], firmwareVolumes: [], devices: toBackupDevices(spec) };
    const restored = await vms.restore({ id: 'backup', as: 'c', project: 'default', start: false }, request());
    const cloned = await vms.clone({ name: 'a', as: 'b', start: false }, request());
    for (const { warnings } of [restored, cloned])
      expect(warnings).toContainEqual(expect.objectContaining({ code: 'DEVICES_OMITTED' }));
    expect([(await readVm('b'))?.spec.devices, (await readVm('c'))?.spec.devices]).toEqual([undefined, undefined]);
  });

  it('moves only to a project with a grant, which then cannot be deleted', async () => {
    const { name, change, create, settle, vms, addProject, projects } = setUp();
    await Promise.all([name('gpu'), addProject('lab')]);
    await create('a', { powerState: 'stopped' });
    await settle('a');
    const listBlockers = async () => (await vms.planMove({ name: 'a', toProject: 'lab', nics: [] }, signal)).blockers;
    expect(await listBlockers()).toMatchObject([{ detail: expect.stringContaining('not granted to project lab') }]);
    await change({ projects: ['default', 'lab'] });
    expect(await listBlockers()).toEqual([]);
    await expect(projects.delete({ name: 'lab' }, request())).rejects.toThrow('still has grants for devices (gpu)');
  });

  it('does not start after a restore has lost its grant', async () => {
    const { name, create, settle, vms, resources } = setUp();
    await name('gpu');
    await create('a', { powerState: 'stopped' });
    await settle('a');
    await resources.of(deviceResource).modify('gpu', () => ({ record: null }), { signal });
    await expect(vms.start({ name: 'a' }, request())).rejects.toThrow('is not granted to project default');
  });
});
