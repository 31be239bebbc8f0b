import { describe, expect, it } from 'vitest';
import { type ExportedDisk, type ExportedHardware, type ExportedNic, PlanVmImportInputSchema } from '../api/vm-import';
import { parseOvf } from '../ova/ovf';
import { buildOvf } from '../ova/testing/ovf-fixtures';
import { parseLibvirtDomain } from './libvirt';
import { describeCpuModel, planImportedHardware } from './plan';
import { planImportedSeed } from './plan-seed';
import { buildDomain } from './testing/libvirt-fixtures';

const MAC = 'bc:24:11:00:00:01';
const USED_MAC = 'bc:24:11:00:00:99';
const BRIDGE_NETWORKS = [
  { name: 'lan', bridge: 'vmbr0', cidr: '198.51.100.0/24' },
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
    { ...parseOvf(buildOvf()), nics: [], settings: { clock: 'utc' }, ...source },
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
    [{ vlan: 20, trunks: '30,40-49' }, {}, ['lan', 20]],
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

  it('keeps 4096-byte sectors, even if that takes another bus than SATA', () => {
    const disks = [disk({ bus: 'scsi' }), disk({ bus: 'scsi', sectorFormat: '4kn' })];
    expect(plan({ isWindows: true, disks }).disks).toMatchObject([
      { bus: 'sata' },
      { bus: 'scsi', sectorFormat: '4kn' },
    ]);
  });

  it.each([
    [{ bus: 'ide' }, {}, false],
    [{ wwn: '5000c500a1b2c3d5' }, {}, false],
    [{ wwn: '5000c500a1b2c3d5' }, { diskBus: 'virtio' }, true],
    [{ hasCustomModel: true }, {}, true],
    [{ serial: null }, {}, true],
    [{ serial: 'first' }, {}, true],
  ] as const)('says whether the disk %o gets another name with %j', (fields, options, isRenamed) => {
    const { notes } = plan(
      { disks: [disk({ serial: 'first' }), disk({ name: 'data', serial: 'b', ...fields })] },
      options,
    );
    expect(notes.some((note) => /data\..*by-id change/.test(note))).toBe(isRenamed);
  });

  it('does not promise that Windows before Vista boots from SATA', () => {
    const notes = plan({ isWindows: true, lacksAhciDriver: true, disks: [disk({ bus: 'ide' })] }).notes.join();
    expect(notes).toContain("will not boot without a vendor's driver");
    expect(notes).not.toContain('Safe Mode');
  });

  it('keeps a local clock without taking the guest for Windows, and names each guess', () => {
    const { hardware } = parseLibvirtDomain(buildDomain({ extra: "<clock offset='localtime'/>" }));
    const { settings, notes } = plan(hardware);
    expect(settings).toMatchObject({ profile: 'linux', clock: 'local' });
    expect(notes.join()).toMatch(/profile linux is a guess.*another time zone/);
    expect(plan(hardware, { profile: 'linux' }).notes.join()).not.toContain('guess');
    expect(plan({ settings: {} }).notes.join()).toContain('UTC is a guess');
  });

  it('keeps the position of a disconnected NIC, and applies the limit after omitting NICs', () => {
    const nics = Array.from({ length: 9 }, (_, index) =>
      nic({ network: `br-${index}`, mac: null, isConnected: index !== 2 }),
    );
    const all = plan({ nics });
    expect(all.nics.filter(({ linkDown }) => linkDown)).toEqual([all.nics[2]]);
    expect(all.notes.join()).toContain('loses NIC 8');
    expect(all.notes.join()).not.toContain('renumbers');
    const fewer = plan({ nics }, map('br-2', null));
    expect(fewer.nics.at(-1)?.from).toBe('br-8');
    expect(fewer.notes.join()).toContain('renumbers');
  });

  it('keeps a trunk and reserves a static address only in a network that can have them', () => {
    const nics = [nic({ trunks: '30,40-49', ipConfig: { name: 'eth0', ip: '198.51.100.9/24' } })];
    expect(plan({ nics }).nics).toMatchObject([{ trunks: '30,40-49', address: '198.51.100.9' }]);
    const other = plan({ nics }, map('vmbr0', 'dmz'));
    expect([other.nics[0]?.trunks, other.nics[0]?.address]).toEqual([undefined, undefined]);
    expect(other.notes.join()).toContain('loses its tagged VLANs 30,40-49');
  });

  it('warns about BitLocker even if the TPM state is imported', () => {
    const { notes } = plan({
      disks: [disk({ serial: 'a' })],
      tpm: true,
      firmwareParts: { firmwareVars: null, tpmState: 'tpm' },
    });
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

describe('planImportedSeed', () => {
  const network = {
    name: 'lan',
    project: 'default',
    type: 'bridge',
    bridge: 'br0',
    cidr: null,
    gateway: null,
  } as const;
  const ipConfig = {
    name: 'eth1',
    ip: '198.51.100.9/32',
    gw: '203.0.113.1',
    ip6: '2001:db8::9/64',
    gw6: '2001:db8::1',
  };

  it('keeps the name and both IP families of a NIC, also with a gateway outside the subnet', () => {
    const dns = { addresses: ['203.0.113.53'], search: ['example.org'] };
    const seed = planImportedSeed({ dns }, [ipConfig], [{ mac: MAC, network }]);
    expect(JSON.parse(seed?.networkConfig ?? '').ethernets).toEqual({
      eth1: {
        ...{ match: { macaddress: MAC }, 'set-name': 'eth1', dhcp4: false, nameservers: dns },
        addresses: ['198.51.100.9/32', '2001:db8::9/64'],
        routes: [
          { to: '0.0.0.0/0', via: '203.0.113.1', 'on-link': true },
          { to: '::/0', via: '2001:db8::1' },
        ],
      },
    });
  });

  it("calls the name server a guess if the source used its host's", () => {
    const seed = planImportedSeed({}, [ipConfig], [{ mac: MAC, network: { ...network, dns: ['203.0.113.53'] } }]);
    expect(seed?.networkConfig).toContain('203.0.113.53');
    expect(seed?.notes.join()).toContain('203.0.113.53 is a guess');
  });

  it('shows the values that an overlay network replaces', () => {
    const seed = planImportedSeed({}, [ipConfig], [{ mac: MAC, network: { ...network, type: 'overlay' } }]);
    expect(seed).toEqual({
      networkConfig: null,
      notes: [expect.anything(), expect.stringContaining('ip=198.51.100.9/32')],
    });
  });
});
