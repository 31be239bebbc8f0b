// @module-tag extended
// Tests named devices through the API of a replica that is also a node, with a fake host service.

import { killQemusUnder } from '@quorate/agent/testing/test-node';
import { deviceKind } from '@quorate/core/api/devices';
import type { HostDevice } from '@quorate/core/hosts/devices';
import { type FakeHost, startFakeHost } from '@quorate/host/testing/fake-host';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createApiHelpers } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';
import { createManifestClient, type ManifestClient, toDocument } from './testing/manifest-client';

const STICK = { type: 'usb', address: '1-2', id: '10c4:ea60', serial: 'secret' } as const;
const HARDWARE: HostDevice = { ...STICK, description: '', driver: null, iommuGroup: null, problem: null, vm: null };
const MAPPING = { node: 'n1', id: STICK.id, serial: STICK.serial };
const device = (projects: string[]) => toDocument('Device', 'stick', { type: 'usb', mappings: [MAPPING], projects });
const vm = (spec: object) =>
  toDocument(
    'VM',
    { name: 'home', project: 'shop' },
    { image: 'tiny', memory: '16MiB', powerState: 'stopped', ...spec },
  );
const WITH_STICK = { devices: [{ name: 'stick', boot: false }] };

let replica: LocalReplica;
let host: FakeHost;
let admin: ManifestClient;
/** The names of the devices whose disks the host has last recorded. */
let recorded: string[] = [];
const { getVm, mutate, query, waitForReadyNodes } = createApiHelpers(() => replica);

describe.skipIf(installedQemu === null)('a named device', { timeout: 120_000 }, () => {
  beforeAll(async () => {
    host = await startFakeHost('n1');
    host.report.devices = [STICK];
    host.handlers.listDevices = async () => ({ pciProblem: null, devices: [HARDWARE] });
    host.handlers.recordDeviceDisks = async ({ reserved }) => {
      recorded = reserved.map((reservation) => reservation.device);
      return {};
    };
    replica = await createLocalReplica('127.0.186.2', 'n1');
    await replica.serve({ node: { enabled: true, accel: 'tcg' }, host: { service_dir: host.dir } });
    await waitForReadyNodes(1);
    admin = await createManifestClient(replica, { name: 'admin', role: 'admin' });
  }, 100_000);
  afterAll(async () => {
    if (replica) killQemusUnder(replica.dataDir);
    await replica?.remove();
    await host?.close();
  });

  it('is created, granted and given to a VM by one manifest, which then changes nothing', async () => {
    const projects = ['shop', 'blog'].map((name) => toDocument('Project', name));
    expect((await admin.plan([...projects, device([]), vm(WITH_STICK)])).problems).toMatchObject([
      { code: 'PROJECT_RESTRICTED' },
    ]);
    const documents = [...projects, device(['shop', 'default']), vm(WITH_STICK)];
    await admin.apply(documents);
    expect(recorded).toEqual(['stick']);
    expect((await getVm('home.shop')).spec.devices).toEqual([{ name: 'stick' }]);
    expect((await admin.plan(documents)).resources.filter(({ action }) => action !== 'none')).toEqual([]);
  });

  it('cannot be revoked, unmapped or deleted by a manifest while a VM has it', async () => {
    expect(await admin.listProblems([device(['default']), vm({ devices: [] })])).toEqual(['0 spec IN_USE']);
    const change = (spec: object) => [toDocument('Device', 'stick', { ...device(['shop']).spec, ...spec })];
    expect(await admin.listProblems(change({ mappings: [{ ...MAPPING, serial: 'other' }] }))).toEqual([
      '0 spec IN_USE',
    ]);
    expect(await admin.listProblems([device([])], { mode: 'delete' })).toEqual(['0  IN_USE']);
    expect((await admin.plan([device(['shop'])])).problems).toEqual([]);
  });

  it('is visible only in its projects, without the details of the host', async () => {
    const list = async (project: string) => {
      const tokens = { name: project, role: 'member', projectRoles: { [project]: 'viewer' } };
      const { plaintext } = (await replica.call('mutation', 'access.tokens.create', tokens)) as { plaintext: string };
      const response = await fetch(`http://${replica.address}:8080/v1/devices`, {
        headers: { authorization: `Bearer ${plaintext}` },
      });
      return deviceKind.listSchema.parse(await response.json()).items.map(({ spec }) => spec);
    };
    expect(await list('shop')).toEqual([{ type: 'usb', projects: ['shop'], mappings: [{ node: 'n1', id: STICK.id }] }]);
    expect(await list('blog')).toEqual([]);
  });

  it('fails a health check when its hardware is gone', async () => {
    const hasCheck = async () =>
      JSON.stringify(await replica.call('query', 'cluster.status')).includes('HOST_DEVICE_MISSING');
    expect(await hasCheck()).toBe(false);
    host.report.devices = [];
    // A new mapping makes the replica store the host's report, which otherwise takes a minute.
    host.handlers.listDevices = async () => ({ pciProblem: null, devices: [{ ...HARDWARE, id: '0000:0001' }] });
    const spec = { type: 'usb', mappings: [{ node: 'n1', id: '0000:0001' }] };
    await mutate('devices.create', { metadata: { name: 'other' }, spec });
    await expect.poll(hasCheck, { timeout: 60_000, interval: 500 }).toBe(true);
  });

  it('gets hardware with data from a manifest only with consent', async () => {
    const disk = { ...HARDWARE, address: '1-3', id: '0000:0002', contents: 'ext4 on /dev/sdb' };
    host.handlers.listDevices = async () => ({ pciProblem: null, devices: [disk] });
    const documents = [toDocument('Device', 'disk', { type: 'usb', mappings: [{ node: 'n1', id: disk.id }] })];
    const { consequences, confirmation } = await admin.plan(documents);
    expect(consequences).toMatchObject([{ type: 'disk-data-exposed' }]);
    await admin.apply(documents, { acceptConsequences: confirmation });
    await mutate('devices.delete', { name: 'disk' });
  });

  it('stays with a VM whose manifest omits its devices, and is free again after an empty list', async () => {
    expect((await admin.plan([vm({})])).resources).toMatchObject([{ action: 'none' }]);
    await admin.apply([vm({ devices: [] })]);
    const { status } = await query(deviceKind.resourceSchema, 'devices.get', { name: 'stick' });
    expect(status).toMatchObject({ available: 1, vms: [] });
  });
});
