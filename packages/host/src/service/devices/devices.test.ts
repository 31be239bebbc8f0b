import { readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { DeviceReservation } from '@quorate/core/hosts/devices';
import type { DeviceSelector } from '@quorate/core/vms/passthrough';
import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createFakeKernel, type FakeKernel } from '../../testing/fake-kernel';
import { type BlockDisk, identifyDisks } from '../disks/block-devices';
import { findHostNeed, listTopDevices } from '../disks/needed-disks';
import type { StorageFacts } from '../disks/old-storage';
import { findReservedDisks } from '../disks/reserved-disks';
import { CLAIM_GRACE_MS, startDevices } from './service';

const CARD = { type: 'pci', address: '0000:01:00.0', id: '1b36:0010' } as const;
const STICK = { type: 'usb', id: '46f4:0001' } as const;
const OPENED = 'is opened by qemu (process 7)';

const setUp = () => {
  const host = createFakeKernel();
  const stop = new AbortController();
  onTestFinished(() => {
    stop.abort();
    host.close();
  });
  const clock = { uptimeMs: 0 };
  const { root } = host.kernel;
  const context = {
    stateDir: join(root, 'state'),
    runDir: join(root, 'run'),
    logger: silentLogger,
    signal: stop.signal,
  };
  const restart = () => startDevices(context, host.kernel, () => clock.uptimeMs);
  const { handlers } = restart();
  const list = async () => (await handlers.listDevices({})).devices;
  return {
    ...{ host, clock, restart, handlers, list },
    card: host.addPci(CARD.address, { group: 1, driver: 'nvme' }),
    listDrivers: async () => (await list()).map(({ driver }) => driver),
    claim: (name: string, selector: DeviceSelector, uid: number | null = null) =>
      handlers.claimDevice({ vm: { id: name, name, uid }, slot: 0, selector }),
  };
};

/** Each case makes the host depend on the device in the directory `path`. */
const HOST_USES: Record<string, (host: FakeKernel, path: string) => unknown> = {
  'has the disk /dev/sda, which is used as swap space': (host, path) => {
    host.add(join(path, 'host0/block'), 'block/sda');
    host.diskUses.set('/dev/sda', 'is used as swap space');
  },
  'has the disk /dev/nvme2n1, which is mounted at /srv': (host, path) => {
    host.add(join(path, 'nvme/nvme3'), 'block/nvme2c3n1');
    host.diskUses.set('/dev/nvme2n1', 'is mounted at /srv');
  },
  'has the network interface eth1, which has the address 10.0.0.5/24': (host, path) => {
    host.add(join(path, 'net'), 'class/net/eth1', { flags: '0x1002' });
    host.links.push({ name: 'eth1', addresses: ['10.0.0.5/24'] });
  },
  'has the network interface eth1, which is a port of bond0': (host, path) =>
    host.link(join(host.add(join(path, 'net'), 'class/net/eth1'), 'master'), '../bond0'),
  'has the network interface eth1, which carries vlan7': (host, path) =>
    host.add(join(path, 'net'), 'class/net/eth1', { upper_vlan7: '' }),
  'has the network interface eth1, which is enabled': (host, path) =>
    host.add(join(path, 'net'), 'class/net/eth1', { flags: '0x1003' }),
  'has a network interface in another network namespace': (host, path) => host.writeFiles(join(path, 'net'), {}),
  'provides SR-IOV virtual functions': (host, path) => host.writeFiles(path, { sriov_numvfs: '2\n' }),
  "is the host's boot display": (host, path) => host.writeFiles(path, { boot_vga: '1\n' }),
  "is the host's watchdog": (host, path) => host.add(path, 'class/watchdog/watchdog0'),
  "connects the host's UPS": (host, path) =>
    host.add(host.addUsb(path, '1-1', { number: 2 }), 'bus/hid/devices/0003:051D:0002.0001', {
      report_descriptor: Buffer.from([0x05, 0x84, 0x09, 0x04]),
    }),
  'has the file /dev/ttyUSB0, which is opened by nut (process 9)': (host, path) => {
    host.add(path, 'dev/char/188:0', { uevent: 'MAJOR=188\nDEVNAME=ttyUSB0\n' });
    host.openFiles.set('/dev/ttyUSB0', 'is opened by nut (process 9)');
  },
};

describe.each(Object.entries(HOST_USES))('a device that %s', (problem, use) => {
  it('is listed with that reason, and keeps its driver when a VM starts', async () => {
    const { host, card, list, claim } = setUp();
    expect(await list()).toMatchObject([{ problem: null }]);
    use(host, card);
    await expect(claim('a', CARD)).rejects.toMatchObject({ code: 'DEVICE_UNUSABLE' });
    expect((await list())[0]).toMatchObject({ problem, driver: 'nvme', vm: null });
  });

  it('blocks its IOMMU group, and no other group', async () => {
    const { host, claim } = setUp();
    use(host, host.addPci('0000:02:00.0', { group: 1 }));
    await expect(claim('a', CARD)).rejects.toThrow(`shares IOMMU group 1 with 0000:02:00.0, which ${problem}`);
    host.addPci('0000:02:00.0', { group: 2 });
    await claim('a', CARD);
  });
});

describe('PCI devices', () => {
  it('are listed with what their own disks contain', async () => {
    const { host, card, list } = setUp();
    host.add(join(card, 'host0/block'), 'block/sda');
    host.add(join(host.addPci('0000:02:00.0', { group: 2 }), 'host1/block'), 'block/sdb');
    host.diskContents.set('/dev/sda', ['gpt partition table', 'zfs_member "tank"']);
    expect((await list()).map(({ problem, contents }) => [problem, contents])).toEqual([
      [null, 'gpt partition table, zfs_member "tank" on /dev/sda'],
      [null, undefined],
    ]);
  });

  it('are refused if only their driver shows that they are a watchdog', async () => {
    const { host, claim } = setUp();
    host.addPci('0000:02:00.0', { group: 1, driver: 'i6300ESB timer' });
    await expect(claim('a', CARD)).rejects.toThrow("is the host's watchdog");
  });

  it('are unusable on a host without an IOMMU, unlike USB devices', async () => {
    const { host, card, handlers } = setUp();
    rmSync(join(card, 'iommu_group'));
    host.addUsb(card, '1-1', { number: 2, files: { manufacturer: 'QEMU', product: 'Disk' } });
    host.addUsb(card, '1-2', { number: 3, files: { bDeviceClass: '09' } });
    expect(await handlers.listDevices({})).toMatchObject({
      pciProblem: expect.stringContaining('intel_iommu=on'),
      devices: [
        { problem: 'is not in an IOMMU group' },
        { description: 'QEMU Disk', problem: null },
        { problem: 'is a USB hub' },
      ],
    });
  });

  it('leave the host with their whole group, and get their earlier drivers back', async () => {
    const { host, claim, handlers, list, listDrivers } = setUp();
    const bridge = host.addPci('0000:00:01.0', { classCode: '060400', group: 1, driver: 'pcieport' });
    host.addPci('0000:01:00.1', { group: 1, driver: 'snd_hda_intel' });
    const reserved = host.addPci('0000:01:00.2', { group: 2, driver: 'xhci_hcd' });
    host.link(join(reserved, 'driver'), 'vfio-pci');
    const slot = { ...CARD, address: '0000:01:00' };
    await claim('a', slot);
    expect(await claim('a', slot)).toEqual({
      functions: ['0000:01:00.0', '0000:01:00.1', '0000:01:00.2'],
      files: ['/dev/vfio/1', '/dev/vfio/2'],
    });
    expect(await list()).toMatchObject(Array.from({ length: 3 }, () => ({ driver: 'vfio-pci', vm: 'a' })));
    expect(() => readFileSync(join(bridge, 'driver_override'))).toThrow('ENOENT');
    await handlers.releaseDevices({ vmId: 'a' });
    expect(await listDrivers()).toEqual(['nvme', 'snd_hda_intel', 'vfio-pci']);
  });

  it('are rejected if other hardware has their address', async () => {
    const { claim } = setUp();
    await expect(claim('a', { ...CARD, id: '10de:2204' })).rejects.toMatchObject({
      code: 'DEVICE_MISSING',
      message: expect.stringContaining('was replaced by 0000:01:00.0 (1b36:0010)'),
    });
  });

  it('go to only one of two VMs that request the same group concurrently', async () => {
    const { host, claim } = setUp();
    host.addPci('0000:02:00.0', { group: 1 });
    const results = await Promise.allSettled([claim('a', CARD), claim('b', { ...CARD, address: '0000:02:00.0' })]);
    expect(results).toMatchObject([{ status: 'fulfilled' }, { reason: { code: 'IN_USE' } }]);
  });

  it('all return to the host if one of them cannot be bound', async () => {
    const { host, claim, list } = setUp();
    host.addPci('0000:01:00.1', { group: 1, driver: 'snd_hda_intel' });
    host.rejected.add('0000:01:00.1');
    await expect(claim('a', CARD)).rejects.toThrow('did not accept 0000:01:00.1');
    expect(await list()).toMatchObject([{ driver: 'nvme', vm: null }, { driver: 'snd_hda_intel' }]);
  });

  it('stay with a starting or running VM, and return without a request after it has gone', async () => {
    const { host, clock, claim, restart, listDrivers } = setUp();
    await claim('a', CARD);
    const restarted = restart();
    await restarted.sweep();
    expect(await listDrivers()).toEqual(['vfio-pci']);
    host.openFiles.set('/dev/vfio/1', OPENED);
    clock.uptimeMs += CLAIM_GRACE_MS + 1;
    await restarted.sweep();
    await expect(restarted.handlers.releaseDevices({ vmId: 'a' })).rejects.toThrow(OPENED);
    expect(await listDrivers()).toEqual(['vfio-pci']);
    host.openFiles.clear();
    await restarted.sweep();
    expect(await listDrivers()).toEqual(['nvme']);
  });

  it('are not taken from a process that Quorate has not started', async () => {
    const { host, claim } = setUp();
    host.openFiles.set('/dev/vfio/1', OPENED);
    await expect(claim('a', CARD)).rejects.toThrow(OPENED);
  });
});

describe('USB devices', () => {
  it('are found at another port after a replug, and checked again', async () => {
    const { host, card, claim } = setUp();
    const first = host.addUsb(card, '1-1', { number: 2 });
    expect(await claim('a', STICK)).toEqual({ functions: [], files: ['/dev/bus/usb/001/002'] });
    rmSync(first, { recursive: true });
    await expect(claim('a', STICK)).rejects.toMatchObject({ code: 'DEVICE_MISSING' });
    host.add(host.addUsb(card, '1-2', { number: 3 }), 'block/sdb');
    host.diskUses.set('/dev/sdb', 'is mounted at /media');
    await expect(claim('a', STICK)).rejects.toThrow('is mounted at /media');
    host.diskUses.clear();
    expect((await claim('a', STICK)).files).toEqual(['/dev/bus/usb/001/003']);
  });

  it('need a port or a serial number if two have the same ID', async () => {
    const { host, card, claim } = setUp();
    host.addUsb(card, '1-1', { number: 2, files: { serial: 'A' } });
    host.addUsb(card, '1-2', { number: 3, files: { serial: 'B' } });
    await expect(claim('a', STICK)).rejects.toThrow('2 USB devices have the ID');
    expect((await claim('a', { ...STICK, serial: 'B' })).files).toEqual(['/dev/bus/usb/001/003']);
    await expect(claim('b', { ...STICK, address: '1-2' })).rejects.toThrow('VM a has 1-2');
    await expect(claim('b', CARD)).rejects.toThrow('VM a has 0000:01:00.0');
    await claim('b', { ...STICK, address: '1-1' });
  });

  it.skipIf(process.getuid?.() !== 0)("belong to the VM's user, and return after QEMU was killed", async () => {
    const { host, card, claim, handlers, listDrivers } = setUp();
    const path = host.addUsb(card, '1-1', { number: 2 });
    const file = join(host.kernel.root, 'dev/bus/usb/001/002');
    await claim('a', STICK, 65_534);
    expect(statSync(file)).toMatchObject({ uid: 65_534, gid: 0, mode: 0o100660 });
    rmSync(join(path, '1-1:1.0/driver'));
    await handlers.releaseDevices({ vmId: 'a' });
    expect(statSync(file).uid).toBe(0);
    expect(await listDrivers()).toEqual(['nvme', 'usb-storage']);
  });
});

it("stops the idle volumes on the disks that leave the host, and only after the device's checks", async () => {
  const { host, card, claim } = setUp();
  host.add(card, 'block/nvme0n1');
  host.add(host.addPci('0000:01:00.1', { group: 1 }), 'block/sda');
  host.add(host.addUsb(host.addPci('0000:02:00.0', { group: 2 }), '1-1', { number: 2 }), 'block/sdb');
  for (const path of ['/dev/nvme0n1', '/dev/sda', '/dev/sdb']) host.activeDisks.add(path);
  host.diskUses.set('/dev/sda', 'is mounted at /srv');
  await expect(claim('a', CARD)).rejects.toThrow('is mounted at /srv');
  expect(host.activeDisks.size).toBe(3);
  host.diskUses.clear();
  await claim('a', CARD);
  expect([...host.activeDisks]).toEqual(['/dev/sdb']);
  await claim('b', STICK);
  expect(host.activeDisks.size).toBe(0);
});

describe('reserved disks', () => {
  const setUpDisks = () => {
    const { host, card } = setUp();
    host.add(join(card, 'nvme/nvme3'), 'block/nvme2c3n1');
    host.add(host.addPci('0000:01:00.1', { id: '8086:a352' }), 'block/sda');
    host.add(host.addPci('0000:04:00.0'), 'block/nvme4n1');
    const controller = host.addPci('0000:02:00.0', { id: '1b36:000d' });
    host.add(host.addUsb(controller, '1-1', { number: 2, files: { serial: 'A' } }), 'block/sdb');
    host.add(host.addUsb(controller, '1-2', { number: 3, files: { serial: 'B' } }), 'block/sdc');
    const { root } = host.kernel;
    const find = (...reservations: DeviceReservation[]) => findReservedDisks(reservations, join(root, 'state'), root);
    const listPaths = async (selector: DeviceSelector) => [...(await find({ device: 'ssd', selector })).keys()].sort();
    return { find, listPaths };
  };

  it('are the disks below the hardware, and not those of identical hardware', async () => {
    const { listPaths } = setUpDisks();
    expect(await listPaths(CARD)).toEqual(['/dev/nvme2n1']);
    expect(await listPaths({ ...CARD, address: '0000:01:00' })).toEqual(['/dev/nvme2n1', '/dev/sda']);
    expect(await listPaths({ ...CARD, id: '10de:2204' })).toEqual([]);
    expect(await listPaths({ ...STICK, serial: 'B' })).toEqual(['/dev/sdc']);
    expect(await listPaths({ ...STICK, address: '1-1' })).toEqual(['/dev/sdb']);
    expect(await listPaths(STICK)).toEqual(['/dev/sdb', '/dev/sdc']);
  });

  it('include those of all hardware that may be a moved PCI device', async () => {
    const { listPaths } = setUpDisks();
    const drives = ['/dev/nvme2n1', '/dev/nvme4n1'];
    expect(await listPaths({ ...CARD, address: '0000:09:00.0' })).toEqual(drives);
    // Another card has taken the address.
    expect(await listPaths({ ...CARD, address: '0000:02:00.0' })).toEqual(drives);
    expect(await listPaths({ ...CARD, address: '0000:09:00' })).toEqual([...drives, '/dev/sda']);
  });

  it('include those of all hardware that may be a replugged USB device', async () => {
    const { listPaths } = setUpDisks();
    expect(await listPaths({ ...STICK, address: '1-9' })).toEqual(['/dev/sdb', '/dev/sdc']);
    expect(await listPaths({ ...STICK, address: '1-1', serial: 'B' })).toEqual(['/dev/sdc']);
    expect(await listPaths({ ...STICK, address: '1-9', serial: 'C' })).toEqual([]);
  });

  it('name a certain owner before a possible one, and say how to release the disk', async () => {
    const { find } = setUpDisks();
    const present = { device: 'ssd', vm: 'nas', selector: CARD };
    const moved = { device: 'old', selector: { ...CARD, address: '0000:09:00.0' } };
    for (const uses of [await find(present, moved), await find(moved, present)]) {
      expect(uses.get('/dev/nvme2n1')?.message).toMatch(/^is reserved for VM nas .*remove device ssd from the VM/);
      expect(uses.get('/dev/nvme4n1')?.message).toMatch(/^may be reserved for device old.*reconnect the hardware/);
    }
  });
});

describe('the disks of a controller', () => {
  const buildDisk = (kname: string, fields: Partial<BlockDisk>) => ({
    ...{ kname, type: 'disk', size: 2 ** 40, ro: false, rota: false, model: null, serial: kname, wwn: null },
    ...{ 'log-sec': 512, partlabel: null },
    ...{ tran: null, pttype: null, fstype: null, label: null, uuid: null, mountpoints: [], ...fields },
  });
  const inspect = (fields: Partial<BlockDisk>, changes: Partial<StorageFacts> = {}) => {
    const system = buildDisk('/dev/sda', { fstype: 'LVM2_member', mountpoints: ['/'] });
    const disks = identifyDisks([buildDisk('/dev/sdb', fields), system]);
    const empty = { owned: [], otherUses: new Map(), volumeGroups: new Map(), holderMembers: new Map() };
    const facts = { ...empty, disks, missingEntry: undefined, zfsCache: Buffer.alloc(0), ...changes };
    return [disks[0] as BlockDisk, facts] as const;
  };
  const findNeed = (...args: Parameters<typeof inspect>) => findHostNeed(...inspect(...args))?.message;
  /** Returns the fields of a disk with an active array, which has an active logical volume. */
  const withVolume = (fields: Partial<BlockDisk> = {}) => {
    const children = [buildDisk('/dev/dm-0', { type: 'lvm', ...fields })];
    const array = buildDisk('/dev/md0', { type: 'raid1', fstype: 'LVM2_member', children });
    return { fstype: 'linux_raid_member', uuid: 'u', children: [array] };
  };
  const LISTED = { volumeGroups: new Map([['/dev/md0', 'guest']]) };

  it("are free if the host has only activated a guest's volumes", () => {
    expect(findNeed(withVolume(), LISTED)).toBeUndefined();
    expect(listTopDevices(...inspect(withVolume(), LISTED))).toEqual(['/dev/dm-0']);
    expect(listTopDevices(...inspect({ children: [buildDisk('/dev/sdb1', { type: 'part' })] }))).toEqual(['/dev/sdb']);
  });

  it.each<[string, Partial<BlockDisk>, Partial<StorageFacts>]>([
    ['is mounted at /srv', { mountpoints: ['/srv'] }, {}],
    ['is part of /dev/dm-1 (crypt)', { children: [buildDisk('/dev/dm-1', { type: 'crypt' })] }, {}],
    ['fstab', {}, { otherUses: new Map([['/dev/dm-0', { kind: 'system', message: 'is listed in /etc/fstab' }]]) }],
    ['storage pool safe', {}, { owned: [{ pool: 'safe', uuid: 'u', isMirrorRunning: true }] }],
    ['ZFS pool', { fstype: 'zfs_member', uuid: '17' }, { zfsCache: Buffer.from('0000000000000011', 'hex') }],
    ['operating system', {}, { volumeGroups: new Map(['/dev/sda', '/dev/md0'].map((path) => [path, 'system'])) }],
    ['LVM does not list', {}, { volumeGroups: new Map() }],
  ])('are needed with active volumes for the reason "%s"', (reason, volume, facts) => {
    expect(findNeed(withVolume(volume), { ...LISTED, ...facts })).toContain(reason);
  });

  it("are free if they are small, or only have a guest's storage", () => {
    expect(findNeed({ size: 2 ** 20 })).toBeUndefined();
    expect(findNeed({ fstype: 'zfs_member', uuid: '17' })).toBeUndefined();
  });

  it.each(['zfs_member', 'LVM2_member', 'crypto_LUKS', 'linux_raid_member'])(
    'are free with the signature %s, even if a wipe could not rule out a use',
    (fstype) => {
      expect(findNeed({ fstype }, { missingEntry: { file: '/etc/fstab', source: 'UUID=1' } })).toBeUndefined();
      expect(findNeed({ fstype, tran: 'fc' })).toBeUndefined();
    },
  );

  it('are needed for stopped or shared storage of the host', () => {
    expect(findNeed({ uuid: 'u' }, { owned: [{ pool: 'fast', uuid: 'u', isMirrorRunning: false }] })).toContain('fast');
    const zfsCache = Buffer.from('0000000000000011', 'hex');
    expect(findNeed({ fstype: 'zfs_member', uuid: '17' }, { zfsCache })).toContain('ZFS pool');
    const volumeGroups = new Map(['/dev/sda', '/dev/sdb'].map((path) => [path, 'system']));
    expect(findNeed({ fstype: 'LVM2_member' }, { volumeGroups })).toContain('holds the operating system');
    expect(findNeed({ fstype: 'LVM2_member', ro: true }, { volumeGroups })).toContain('holds the operating system');
    const otherUses = new Map([['/dev/sdb', { kind: 'pool', message: 'belongs to the replicated storage' } as const]]);
    expect(findNeed({ size: 2 ** 20 }, { otherUses })).toContain('replicated storage');
  });
});
