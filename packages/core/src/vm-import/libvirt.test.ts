import { describe, expect, it } from 'vitest';
import { ExportedHardwareSchema } from '../api/vm-import';
import { parseLibvirtDomain } from './libvirt';
import { buildDomain, buildDomainDisk, DOMAIN_UUID } from './testing/libvirt-fixtures';

const VDA = buildDomainDisk('vda', 'virtio');
const read = (xml: string) => ExportedHardwareSchema.parse(parseLibvirtDomain(xml).hardware);

describe('parseLibvirtDomain', () => {
  it('reads disks of every kind, and keeps their paths out of the description', () => {
    const devices = `${buildDomainDisk('vdaa', 'virtio')}
      <disk type='block'><source dev='/dev/vg/data'/><target dev='vdb'/><serial>DATA</serial><boot order='2'/></disk>
      <disk type='volume'><driver type='raw'/><source pool='fast' volume='db'/><target dev='sda' bus='scsi'/>
        <address type='drive' controller='1' unit='3'/></disk>
      <disk type='network'><source protocol='rbd' name='vms/log'><host name='ceph'/></source>
        <target dev='sdb' bus='sata'/></disk>
      <controller type='scsi' index='1' model='virtio-scsi'/>
      <interface type='bridge'><mac address='52:54:00:AA:00:01'/><source bridge='br0'/><vlan><tag id='20'/></vlan>
        <model type='virtio-transitional'/><boot order='1'/></interface>`;
    const { hardware, parts } = parseLibvirtDomain(buildDomain({ devices }));
    expect(hardware).toMatchObject({
      name: 'shop',
      cpus: 2,
      memoryBytes: 2 ** 30,
      smbiosUuid: DOMAIN_UUID,
      chipset: 'q35',
    });
    expect(hardware.disks.map(({ part, bus, serial, bootPosition }) => [part, bus, serial, bootPosition])).toEqual([
      ['vdb', 'virtio', 'DATA', 2],
      ['vdaa', 'virtio', null, null],
      ['sda', 'virtio-scsi', 'drive-scsi1-0-0-3', null],
      ['sdb', 'sata', 'QM00003', null],
    ]);
    expect(hardware.nics).toEqual([
      { network: 'br0', vlan: 20, mac: '52:54:00:aa:00:01', model: 'virtio', isConnected: true, bootPosition: 1 },
    ]);
    expect(parts.map(({ format, location }) => [format, location])).toEqual([
      [null, { type: 'path', path: '/dev/vg/data' }],
      ['qcow2', { type: 'path', path: '/images/vdaa.qcow2' }],
      ['raw', { type: 'volume', pool: 'fast', volume: 'db' }],
      [null, { type: 'network', protocol: 'rbd', name: 'vms/log' }],
    ]);
    expect(JSON.stringify(hardware)).not.toMatch(/\/images|\/dev/);
  });

  it.each([
    ['OVMF_VARS_4M.ms.fd', true],
    ['OVMF_VARS_4M.fd', false],
  ])('locates the UEFI variables and the TPM state, with the template %s', (template, secureBoot) => {
    const os = `<loader readonly='yes' secure='yes' type='pflash'>/fw/OVMF_CODE.secboot.fd</loader>
      <nvram template='/fw/${template}' format='qcow2'>/nvram/shop.qcow2</nvram>`;
    const devices = `${VDA}<tpm model='tpm-crb'><backend type='emulator' version='2.0'/></tpm>`;
    const { hardware, parts } = parseLibvirtDomain(buildDomain({ os, devices }));
    expect(hardware).toMatchObject({ firmware: 'uefi', secureBoot, tpm: true, omitted: [] });
    expect(hardware.firmwareParts).toEqual({ firmwareVars: 'nvram', tpmState: 'tpm' });
    expect(parts.slice(1)).toMatchObject([
      { id: 'nvram', format: 'qcow2', location: { path: '/nvram/shop.qcow2' } },
      { id: 'tpm', location: { path: `/var/lib/libvirt/swtpm/${DOMAIN_UUID}/tpm2/tpm2-00.permall` } },
    ]);
  });

  it('reads the operating system and the networks as virt-v2v writes them', () => {
    const extra = `<metadata><libosinfo:libosinfo xmlns:libosinfo='x'><libosinfo:os id='http://microsoft.com/win/2k19'/>
      </libosinfo:libosinfo></metadata>`;
    const devices = `${VDA}<interface type='network'><source network='VM Network'/><link state='down'/></interface>`;
    expect(read(buildDomain({ extra, devices }))).toMatchObject({
      isWindows: true,
      disks: [{ bootPosition: 0 }],
      nics: [{ network: 'VM Network', mac: null, isConnected: false }],
    });
  });

  it.each([
    ["logical_block_size='4096'", '4kn'],
    ["logical_block_size='512' physical_block_size='4096'", '512e'],
    ["logical_block_size='512' physical_block_size='512'", undefined],
  ])('keeps the WWN and the sector sizes of %s', (sizes, sectorFormat) => {
    const vm = read(
      buildDomain({ devices: buildDomainDisk('sda', 'scsi', `<blockio ${sizes}/><wwn>5000C500A1B2C3D5</wwn>`) }),
    );
    expect([vm.disks[0]?.sectorFormat, vm.disks[0]?.wwn, vm.omitted]).toEqual([sectorFormat, '5000c500a1b2c3d5', []]);
  });

  it.each([
    ["offset='timezone' timezone='Asia/Tokyo'", 'local', 1],
    ["offset='variable' adjustment='0' basis='localtime'", 'local', 0],
    ["offset='variable' adjustment='-7200'", 'utc', 1],
  ])('reads the clock with %s, and reports an offset', (attributes, clock, length) => {
    expect(read(buildDomain({ extra: `<clock ${attributes}/>` }))).toMatchObject({
      settings: { clock },
      notes: { length },
    });
  });

  it('orders the NICs by their PCI addresses, and reads a trunk', () => {
    const buildNic = (bridge: string, bus: string, extra = '') =>
      `<interface type='bridge'><source bridge='${bridge}'/><address type='pci' bus='${bus}' slot='0x00'/>${extra}</interface>`;
    const trunk = "<vlan trunk='yes'><tag id='7'/><tag id='5' nativeMode='untagged'/><tag id='9'/></vlan>";
    const { nics } = read(buildDomain({ devices: VDA + buildNic('late', '0x0a', trunk) + buildNic('early', '0x02') }));
    expect(nics).toMatchObject([{ network: 'early' }, { network: 'late', vlan: 5, trunks: '7,9' }]);
  });

  it('lists the vCPUs that are not plugged in', () => {
    const vm = read(buildDomain().replace('<vcpu>', `<vcpu current='1'>`));
    expect(vm).toMatchObject({ cpus: 1, omitted: ['vcpu (CPU hotplug up to 2 vCPUs)'] });
  });

  it('lists every element and attribute that it does not consume, without secrets', () => {
    const extra = `<currentMemory>524288</currentMemory><future>hunter2</future>
      <qemu:commandline xmlns:qemu='x'><qemu:arg value='hunter2'/></qemu:commandline>`;
    const devices = `${VDA.replace("type='qcow2'", "$& cache='none' future='hunter2'")}
      <disk device='cdrom'><source file='/hunter2.iso'/><target dev='sda' bus='sata'/><readonly/></disk>
      <graphics type='vnc' passwd='hunter2'/><hostdev mode='subsystem' type='pci'/>
      <interface type='bridge'><mac address='52:54:00:aa:00:01'/><source bridge='br0'/><script path='/hunter2'/>
        <vlan trunk='yes'><tag id='1'/><tag id='2'/></vlan></interface>`;
    const vm = read(buildDomain({ extra, devices }));
    expect(vm.omitted).toEqual([
      ...['currentMemory', 'future', 'qemu:commandline', 'disk (vda): driver cache, driver future'],
      ...['disk (cdrom, sda): source', 'graphics (vnc)', 'hostdev (pci, subsystem)'],
      'interface (52:54:00:aa:00:01): script',
    ]);
    expect(JSON.stringify(vm)).not.toContain('hunter2');
  });

  it.each([
    ['a container', '>hvm<', '>exe<', 'only fully virtualized VMs'],
    ['another architecture', 'x86_64', 's390x', 's390x is not supported'],
    ['no disk', "device='disk'", "device='cdrom'", 'has no disk'],
    ['an encrypted disk', '</disk>', "<encryption format='luks'/>$&", 'uses <encryption>'],
    ['a directory as a disk', 'source file', 'source dir', 'is not a file'],
    ['two disks with one name', '</devices>', `${VDA}$&`, 'two disks named "vda"'],
    ['a path as the name of a disk', "dev='vda'", "dev='../vda'", 'invalid name'],
    ['2048-byte sectors', '</disk>', "<blockio logical_block_size='2048'/>$&", '2048-byte sectors'],
    ['an unknown unit', 'GiB', 'pages', 'unknown unit'],
    ['a DTD', '<domain', '<!DOCTYPE domain>$&', 'document type declaration'],
    ['a missing end', '</domain>', '', 'not valid XML'],
  ])('rejects a domain with %s', (...[, search, replacement, message]) => {
    expect(() => read(buildDomain().replace(search, replacement))).toThrow(
      expect.objectContaining({ code: 'IMPORT_SOURCE_INVALID', message: expect.stringContaining(message) }),
    );
  });
});
