import { describe, expect, it } from 'vitest';
import { type ExportedDisk, type ExportedHardware, type ExportedNic, PlanVmImportInputSchema } from '../api/vm-import';
import { parseOvf } from '../ova/ovf';
import { buildOvf } from '../ova/testing/ovf-fixtures';
import { describeCpuModel, planImportedHardware } from './plan';

const MAC = 'bc:24:11:00:00:01';
const USED_MAC = 'bc:24:11:00:00:99';
const BRIDGE_NETWORKS = [
  { name: 'lan', bridge: 'vmbr0' },
  { name: 'dmz', bridge: 'vmbr0', vlan: 20 },
  { name: 'voice', bridge: 'br1', vlan: 30 },
];

const disk = (fields: Partial<ExportedDisk> = {}): ExportedDisk => ({
  ...{ name: 'scsi0', part: 'a', capacityBytes: 512, bus: 'virtio-scsi', serial: null, bootPosition: null },
  ...fields,
});
const nic = (fields: Partial<ExportedNic> = {}): ExportedNic => ({
  ...{ network: 'vmbr0', vlan: null, mac: MAC, model: 'virtio', isConnected: true, bootPosition: null },
  ...fields,
});
const plan = (source: Partial<ExportedHardware>, options: object = {}) =>
  planImportedHardware(
    { ...parseOvf(buildOvf()), nics: [], ...source },
    PlanVmImportInputSchema.omit({ hardware: true }).parse({ name: 'vm', ...options }),
    { bridgeNetworks: BRIDGE_NETWORKS, describeMacHolder: (mac) => (mac === USED_MAC ? 'VM trial' : undefined) },
  );
const map = (from: string, to: string | null) => ({ networkMap: [{ from, to }] });

describe('planImportedHardware', () => {
  it('keeps the identity, the devices and the boot order', () => {
    const smbiosUuid = '5a1b2c3d-0000-4000-8000-000000000001';
    const disks = [disk({ serial: 'drive-scsi0' }), disk({ bus: 'virtio', bootPosition: 1 })];
    const planned = plan({
      smbiosUuid,
      disks,
      nics: [nic({ bootPosition: 7 })],
      cdromBootPosition: 3,
      chipset: 'i440fx',
    });
    expect(planned).toMatchObject({
      settings: { smbiosUuid, profile: 'linux', bootOrder: ['disk1', 'cdrom', 'network'] },
      disks: [
        { bus: 'scsi', serial: 'drive-scsi0' },
        { bus: 'virtio', serial: null },
      ],
      nics: [{ network: 'lan', mac: MAC, model: 'virtio' }],
    });
    expect(planned.notes).toEqual([expect.stringMatching(/i440FX to q35.*names in the guest/)]);
  });

  it('adds the disks to a boot order that has only the CD drive', () => {
    expect(plan({ cdromBootPosition: 0 }).settings.bootOrder).toEqual(['cdrom', 'disk']);
  });

  it.each([
    ['scsi', { isWindows: true }, 'sata'],
    ['scsi', {}, 'scsi'],
    ['virtio-scsi', { isWindows: true }, 'scsi'],
    ['ide', {}, 'sata'],
    ['sata', { arch: 'aarch64' }, 'scsi'],
  ] as const)('attaches a disk on %s of %o to %s', (bus, guest, expected) => {
    const { disks, notes } = plan({ ...guest, disks: [disk({ bus })] });
    expect(disks[0]?.bus).toBe(expected);
    expect(notes.some((note) => note.includes('driver'))).toBe(bus !== 'virtio-scsi');
  });

  it('reports a serial number that it cannot keep', () => {
    const { disks, notes } = plan({ disks: [disk({ bus: 'sata', serial: 'x'.repeat(30) }), disk({ serial: 'a,b' })] });
    expect(disks.map(({ serial }) => serial)).toEqual(['x'.repeat(20), null]);
    expect(notes.join()).toMatch(/shortened.*not valid/);
  });

  it.each([
    [{ vlan: 20 }, {}, ['dmz', null]],
    [{ vlan: 21 }, {}, ['lan', 21]],
    [{ network: 'other' }, {}, ['default', null]],
    [{ network: 'other', vlan: 21 }, map('other', 'lan'), ['lan', 21]],
    [{ network: 'other', vlan: 20 }, { network: 'lan' }, ['dmz', null]],
    [{ vlan: 20 }, map('vmbr0.20', 'default'), ['default', null]],
    [{ vlan: 20 }, map('vmbr0', null), undefined],
    [{ isConnected: false }, { network: 'lan' }, undefined],
    [{ isConnected: false }, map('vmbr0', 'lan'), ['lan', null]],
  ])('connects the NIC %o with the options %j to %j', (fields, options, expected) => {
    const [planned] = plan({ nics: [nic(fields)] }, options).nics;
    expect(planned && [planned.network, planned.vlan]).toEqual(expected);
  });

  it.each([{}, { network: 'default' }, map('other', 'voice')])(
    'never moves a VLAN to another LAN with %j',
    (options) => {
      expect(() => plan({ nics: [nic({ network: 'other', vlan: 20 })] }, options)).toThrow('is in VLAN 20 of "other"');
    },
  );

  it('rejects a MAC address that is in use, unless the NICs get new addresses', () => {
    const source = { nics: [nic({ mac: USED_MAC, model: 'rtl8139' })] };
    expect(() => plan(source)).toThrow(
      expect.objectContaining({ code: 'IN_USE', hint: expect.stringContaining('trial copy') }),
    );
    expect(() => plan(source)).toThrow(`VM trial already has the MAC address ${USED_MAC}`);
    expect(() => plan({ nics: [nic(), nic()] })).toThrow('another NIC of the source');
    expect(plan(source, { keepMacs: false }).nics).toMatchObject([{ mac: null, model: 'e1000' }]);
  });

  it('warns about BitLocker even if the TPM state is imported', () => {
    const { notes } = plan({ disks: [disk()], tpm: true, firmwareParts: { firmwareVars: null, tpmState: 'tpm' } });
    expect(notes).toEqual([expect.stringContaining('BitLocker')]);
  });
});

it.each([
  ['cpu: x86-64-v2-AES', true],
  ['cpu (host-passthrough)', true],
  ['cpulimit: 2', false],
])('names the new CPU model only if that of the source is omitted: %s', (entry, isNamed) => {
  expect(
    describeCpuModel({ omitted: [entry] }, 'x86-64-v3')
      .join()
      .includes('x86-64-v3'),
  ).toBe(isNamed);
});
