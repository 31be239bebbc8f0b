import { describe, expect, it } from 'vitest';
import { getOwnedVolumes, type VmNic, type VmSpec, type Volume } from '../vms/vm';
import { haveBootSettingsChanged } from '../vms/vm-settings';
import { type DeviceType, getDeviceCapabilities, haveDevicesChanged, listOpenedVolumes } from './devices';
import { planMigration } from './migration-plan';

const volume = (name: string): Volume => ({ pool: { name: 'local', type: 'dir', path: null }, name, format: 'qcow2' });
const EMPTY: VmSpec = {
  ...{
    id: '12345678',
    name: 'web',
    project: 'default',
    cpus: 1,
    memoryBytes: 1,
    disks: [],
    iso: null,
    seed: null,
    nics: [],
  },
  ...{ ha: false, startOrder: 100, snapshots: [], createdAt: '', createdBy: '' },
};
const NIC: VmNic = {
  network: { name: 'lan', project: 'default', type: 'bridge', bridge: 'br0', cidr: null, gateway: null },
  mac: '52:54:00:00:00:11',
  address: null,
  forwards: [],
};

type DeviceCase = {
  readonly add: Partial<VmSpec>;
  readonly capabilities?: readonly string[];
  readonly opened?: readonly string[];
  /** The slot through which a migration mirrors each of the VM's own volumes. */
  readonly mirrors?: readonly (number | null)[];
};
const disk = { volume: volume('disk'), sizeBytes: 1, image: null };
const CASES = {
  disk: {
    add: { disks: [disk], unusedDisks: [{ ...disk, volume: volume('unused'), slot: 1 }] },
    opened: ['disk'],
    mirrors: [0, null],
  },
  uefi: {
    add: { firmware: 'uefi', secureBoot: true, firmwareVars: volume('vars') },
    capabilities: ['uefi-x86_64', 'secure-boot'],
    opened: ['vars'],
    mirrors: [16],
  },
  tpm: { add: { tpm: true, tpmState: volume('tpm') }, capabilities: ['tpm'], mirrors: [null] },
  seed: {
    add: { seed: volume('seed'), cloudInit: { hasUserData: false, hasNetworkConfig: false, changeId: '1' } },
    opened: ['seed'],
    mirrors: [null],
  },
  cdrom: { add: { secondIso: { image: 'installer', volume: volume('iso') } }, opened: ['iso'] },
  nic: { add: { nics: [NIC] } },
  passthrough: { add: { devices: [{ name: 'stick', type: 'usb', id: '10c4:ea60' }] } },
} satisfies Record<DeviceType, DeviceCase>;

describe.each(Object.entries<DeviceCase>(CASES))('the device type %s', (_, device) => {
  const { capabilities = [], opened = [], mirrors = [] } = device;
  const spec = { ...EMPTY, ...device.add };

  it('declares what it needs from a node', () => {
    expect(getDeviceCapabilities(spec)).toEqual(capabilities);
    expect(listOpenedVolumes(spec).map(({ name }) => name)).toEqual(opened);
  });

  it('differs from a process without the device', () => {
    expect(haveDevicesChanged(EMPTY, spec) || haveBootSettingsChanged(EMPTY, spec)).toBe(true);
    expect(haveDevicesChanged(spec, JSON.parse(JSON.stringify(spec)))).toBe(false);
  });

  it("has all of the VM's own volumes copied by a migration, unless their pool is shared", () => {
    const options = { attempt: 'a', isSameNode: false, pool: null };
    const { spec: migrated, copies } = planMigration(spec, { ...options, isShared: () => false });
    expect(copies.map(({ from }) => from)).toEqual(getOwnedVolumes(spec));
    expect(copies.map(({ to }) => to)).toEqual(getOwnedVolumes(migrated));
    expect(copies.map((copy) => copy.disk)).toEqual(mirrors);
    expect(planMigration(spec, { ...options, isShared: () => true })).toEqual({ spec, copies: [] });
  });
});

it("copies the memory of a VM's snapshots with its disks", () => {
  const snapshots = [{ name: 'cold' }, { name: 'warm', memory: { volumeName: 'warm.raw' } }] as VmSpec['snapshots'];
  const spec = { ...EMPTY, ...CASES.disk.add, snapshots };
  const { spec: migrated, copies } = planMigration(spec, {
    attempt: 'a',
    isSameNode: false,
    pool: null,
    isShared: () => false,
  });
  expect(copies.at(-1)).toMatchObject({ disk: null, from: { name: 'warm.raw' }, to: { format: 'raw' } });
  expect(copies.map(({ to }) => to)).toEqual(getOwnedVolumes(migrated));
});
