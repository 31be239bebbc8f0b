import { describe, expect, it } from 'vitest';
import { ExportedHardwareSchema } from '../api/vm-import';
import { MIB } from '../units';
import { describeVma } from './proxmox';

const DISK = 'scsi0: local-lvm:vm-100-disk-0,size=32G\n';

const read = (config: string, drives = ['scsi0'], files = {}) =>
  ExportedHardwareSchema.parse(
    describeVma({
      files: new Map(Object.entries({ 'qemu-server.conf': config, ...files })),
      devices: drives.map((drive, index) => ({ id: index + 1, name: `drive-${drive}`, sizeBytes: MIB })),
    }),
  );

describe('describeVma', () => {
  it('reads a VM with UEFI, a TPM, two disks and a VLAN', () => {
    const config = `#Caf%C3%A9 server
#Owner%3A sales
agent: 1
bios: ovmf
boot: order=virtio1;ide2;net0
cores: 3
efidisk0: local-lvm:vm-100-disk-2,efitype=4m,pre-enrolled-keys=1,size=4M
ide2: none,media=cdrom
machine: pc-q35-9.0
memory: current=4096
name: Shop
net0: virtio=BC:24:11:00:00:01,bridge=vmbr0,tag=20
net1: model=e1000,macaddr=BC:24:11:00:00:02,bridge=vmbr1,link_down=1
ostype: win11
protection: 1
${DISK}scsihw: virtio-scsi-single
smbios1: uuid=5A1B2C3D-0000-4000-8000-000000000001
sockets: 2
startup: order=3,up=30
tags: prod;web
tpmstate0: local-lvm:vm-100-disk-3,size=4M,version=v2.0
virtio1: local-lvm:vm-100-disk-1,discard=on,iothread=1,serial=DATA%2D1
#qmdump#map:scsi0:drive-scsi0:local-lvm:raw:
`;
    expect(read(config, ['efidisk0', 'scsi0', 'tpmstate0-backup', 'virtio1'])).toEqual({
      ...{ format: 'proxmox', name: 'Shop', description: 'Café server\nOwner: sales', labels: { prod: '', web: '' } },
      ...{ cpus: 6, memoryBytes: 4_096 * MIB, isWindows: true, arch: 'x86_64', chipset: 'q35' },
      ...{ isOsGuessed: false, lacksAhciDriver: false },
      ...{ firmware: 'uefi', secureBoot: true, tpm: true, smbiosUuid: '5a1b2c3d-0000-4000-8000-000000000001' },
      settings: { clock: 'local', startOrder: 3, startDelay: 30, deletionProtection: true },
      firmwareParts: { firmwareVars: 'drive-efidisk0', tpmState: 'drive-tpmstate0-backup' },
      disks: [
        {
          name: 'virtio1',
          part: 'drive-virtio1',
          capacityBytes: MIB,
          bus: 'virtio',
          serial: 'DATA-1',
          bootPosition: 0,
        },
        {
          name: 'scsi0',
          part: 'drive-scsi0',
          capacityBytes: MIB,
          bus: 'virtio-scsi',
          serial: 'drive-scsi0',
          bootPosition: null,
        },
      ],
      nics: [
        { network: 'vmbr0', vlan: 20, mac: 'bc:24:11:00:00:01', model: 'virtio', isConnected: true, bootPosition: 2 },
        {
          network: 'vmbr1',
          vlan: null,
          mac: 'bc:24:11:00:00:02',
          model: 'e1000',
          isConnected: false,
          bootPosition: null,
        },
      ],
      ...{ cdromBootPosition: 1, omitted: ['sockets (CPU topology)'], notes: [] },
    });
  });

  it('uses the defaults of Proxmox VE for omitted keys', () => {
    const vm = read(`${DISK}net0: rtl8139=BC:24:11:00:00:01\ntpmstate0: local:100/state.raw\n`);
    expect(vm).toMatchObject({ cpus: 1, memoryBytes: 512 * MIB, chipset: 'i440fx', firmware: 'bios', tpm: false });
    expect(vm).toMatchObject({
      disks: [{ bus: 'scsi', bootPosition: 0 }],
      nics: [{ network: 'user', bootPosition: 1 }],
    });
    expect(vm.omitted).toEqual(['tpmstate0 (TPM 1.2)']);
  });

  it('lists the vCPUs that are not plugged in', () => {
    const vm = read(`sockets: 1\ncores: 4\nvcpus: 3\n${DISK}`);
    expect(vm).toMatchObject({ cpus: 3, omitted: ['cores (CPU hotplug up to 4 vCPUs)'] });
  });

  it('says what replaces the start at boot', () => {
    expect(read(`onboot: 1\n${DISK}`).notes).toEqual([expect.stringContaining('After a host reboot')]);
  });

  it.each([
    ['', { clock: 'utc', startOrder: 1_000 }, 0],
    ['localtime: 1\nstartup: 200', { clock: 'local', startOrder: 200 }, 0],
    ['ostype: win10\nlocaltime: 0\nstartup: order=5000,up=900', { clock: 'utc', startOrder: 999, startDelay: 600 }, 2],
    ['startdate: 2011-03-04', { clock: 'utc' }, 1],
    ['args: -global scsi-hd.logical_block_size=4k', {}, 1],
  ])('keeps the clock and the start order of %j, or says what changes', (config, settings, notes) => {
    expect(read(`${DISK}${config}`)).toMatchObject({ settings, notes: { length: notes } });
  });

  it.each([
    ['pc', ['QM00002', 'QM00007']],
    ['q35', ['QM00005', 'QM00015']],
  ])('gives IDE and SATA disks on %s the serial numbers that QEMU has derived', (type, serials) => {
    const { disks } = read(`machine: ${type}\nide1: a:b,wwn=0x5000C500A1B2C3D5\nsata1: a:c`, ['ide1', 'sata1']);
    expect(disks.map(({ serial }) => serial)).toEqual(serials);
    expect(disks[0]?.wwn).toBe('5000c500a1b2c3d5');
  });

  it('replaces a data disk that is excluded from backups with an empty disk, and reads a trunk', () => {
    const vm = read(`${DISK}scsi1: a:b,backup=0,size=3G\nnet0: virtio,bridge=vmbr0,tag=5,trunks=7;20-29`);
    expect(vm.disks[1]).toMatchObject({ part: null, capacityBytes: 3_072 * MIB, backup: false });
    expect(vm).toMatchObject({
      nics: [{ vlan: 5, trunks: '7,20-29' }],
      omitted: [],
      notes: [expect.stringContaining('empty disk')],
    });
  });

  it('says that a VM cannot boot if its boot disk is excluded from backups', () => {
    const { notes } = read(`${DISK}scsi1: a:b,backup=0,size=3G\nboot: order=scsi1`);
    expect(notes).toContain('scsi1 is the boot disk, so the VM probably cannot boot.');
  });

  describe('with cloud-init', () => {
    const config = `${DISK}ide2: a:vm-100-cloudinit,media=cdrom\nnet3: virtio,bridge=vmbr0
ipconfig3: ip=198.51.100.9/24,gw=198.51.100.1,ip6=auto\nnameserver: 198.51.100.2 2001:db8::53\nsearchdomain: example.org\n`;

    it('converts the addresses', () => {
      expect(read(config)).toMatchObject({
        nics: [{ ipConfig: { name: 'eth3', ip: '198.51.100.9/24', gw: '198.51.100.1', ip6: 'auto' } }],
        dns: { addresses: ['198.51.100.2', '2001:db8::53'], search: ['example.org'] },
        omitted: ['ide2 (cloud-init drive)'],
      });
    });

    it.each(['ostype: win11', 'cicustom: network=a:snippets/net.yaml', 'nameserver: ns1', 'ide2: none,media=cdrom'])(
      'shows the addresses that it cannot convert with %s',
      (line) => {
        const vm = read(config + line);
        expect(vm.nics[0]?.ipConfig).toBeUndefined();
        expect(vm.omitted).toContain('ipconfig3 (cloud-init): ip=198.51.100.9/24,gw=198.51.100.1,ip6=auto');
      },
    );
  });

  it('reads the old syntax of the boot order', () => {
    const vm = read(`boot: dc\nbootdisk: scsi1\n${DISK}scsi1: a:b\nide2: none,media=cdrom\n`, ['scsi0', 'scsi1']);
    expect([vm.cdromBootPosition, ...vm.disks.map(({ bootPosition }) => bootPosition)]).toEqual([0, null, 1]);
  });

  it('uses no value of a snapshot, a pending change or a special section', () => {
    const vm = read(`cores: 2\n${DISK}\n[PENDING]\ncores: 8\n[special:cloudinit]\nname: x\n[old]\n#note\nscsi1: a:b\n`);
    expect(vm).toMatchObject({ cpus: 2, name: '', description: '', disks: [{ name: 'scsi0' }] });
    expect(vm.omitted).toEqual(['pending changes', 'section [special:cloudinit]', 'snapshot old']);
  });

  it('lists every key and property that it does not consume, without secrets', () => {
    const config = `args: -spice password=hunter2
cipassword: hunter2
future: hunter2
hookscript: local:snippets/hunter2.sh
hostpci0: 0000:01:00,pcie=1
ide0: local-lvm:vm-100-cloudinit,media=cdrom
ide2: local:iso/debian.iso,media=cdrom
net0: virtio=BC:24:11:00:00:01,bridge=vmbr0,firewall=1,future=hunter2
scsi0: local-lvm:vm-100-disk-0,cache=writeback
scsi1: /dev/disk/by-id/ata-1,backup=0
tags: ok;c++
hunter2
`;
    const vm = read(config, ['scsi0', 'scsi9'], { 'qemu-server.fw': '[RULES]' });
    expect(vm.omitted).toEqual([
      ...['device drive-scsi9 in the backup', 'qemu-server.fw (firewall rules)', 'args (QEMU arguments)'],
      ...['cipassword (cloud-init)', 'future', 'hookscript', 'hostpci0 (PCI passthrough): 0000:01:00,pcie=1'],
      ...['ide0 (cloud-init drive)', 'ide2 (CD medium debian.iso)', 'net0: firewall=1, future'],
      ...[
        'scsi0: cache=writeback',
        'scsi1 (disk that is excluded from backups)',
        'line 12, which is not a setting',
        'tag c++',
      ],
    ]);
    expect(JSON.stringify(vm)).not.toMatch(/hunter2|\/dev\//);
  });

  it('bounds the list and removes control characters', () => {
    const keys = Array.from({ length: 500 }, (_, index) => `key${index}: 1\n`).join('');
    const vm = read(`#%1B[2J${'x'.repeat(2_000)}\ncpu: \u001b[2J\u202e${'y'.repeat(999)}\n${DISK}${keys}`);
    expect(vm.omitted.at(-1)).toBe('and 402 more');
    expect(vm.description + vm.omitted.join()).not.toMatch(/[\p{Cc}\p{Cf}]/u);
  });

  it.each([
    [`${DISK}scsi1: a:b`, 'does not contain the disk scsi1'],
    ['name: empty', 'contains no disk'],
    [`${DISK}memory: lots`, 'invalid value for memory'],
    [`${DISK}net0: virtio,bridge=vmbr0,tag=5000`, 'invalid VLAN tag'],
    [`${DISK}arch: riscv64`, 'not supported'],
  ])('rejects invalid configuration %#', (config, message) => expect(() => read(config)).toThrow(message));
});
