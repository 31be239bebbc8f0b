/**
 * The disks, CD drives, seed and NICs of hardware version 2. A device's address depends only on its slot, so a
 * hot-plugged device has the same address after a restart or a migration. `Properties` suit both `-device` and QMP's
 * `device_add`.
 */

import { getNicModel } from '@quorate/core/networks/nic-options';
import { getGuestMtu } from '@quorate/core/networks/overlay';
import { backupDiskFile } from '@quorate/core/vm-backups/backup-calls';
import { MAX_DISKS, MAX_NICS, type VmDisk, type VmNic, type VmSpec, type Volume } from '@quorate/core/vms/vm';
import { getDiskBus, getDiskSerial, SECTOR_FORMATS, type SlottedDisk } from '@quorate/core/vms/vm-disks';
import { getVmSettings, type SomeVmSettings, type VmSettings } from '@quorate/core/vms/vm-settings';
import { diskNode, FILES, restoreSourceNode } from '../arguments';
import { getBlockDriver } from '../block-drivers/volumes';
import type { FileAccess } from '../disk-access';
import { describeMappedDisk, needsRestoreMap } from '../restore-map';
import { deviceOption, jsonOption, PAUSE_ON_DISK_ERROR, type Properties } from './options';

type GetPath = (volume: Volume) => string;
/** An attached disk, with the way in which QEMU opens it. */
type PreparedDisk = DiskDevice & {
  /** The validated backing image. If omitted, QEMU trusts the disk's header, which is safe only for a new disk. */
  readonly base?: Volume | null;
  /** Default: the host's page cache. */
  readonly access?: FileAccess;
  /** True if the disk reads the data that it lacks from the backup of an instant restore. */
  readonly isIncomplete?: boolean;
};
/** `hasIoThread` requires a process with `buildIoThreadArguments`. A SATA disk ignores it. The guest does not see it. */
type DiskDevice = SlottedDisk & { readonly hasIoThread?: boolean };

/** The PCI device number of the first root port. Each device number holds eight ports as its functions. */
const FIRST_PORT_ADDRESS = 0x10;
const PORTS_PER_ADDRESS = 8;
/**
 * Empty ports for future kinds of devices, which then need no new hardware version. They fill the last device number
 * that the other ports use.
 */
const SPARE_PORTS = 7;
/** q35's own SATA controller has six ports. The first four are for disks, and the others are for the CD drives. */
const BUILT_IN_SATA_DISKS = 4;
const SATA_PORTS = 6;
const BUILT_IN_SATA_ADDRESS = 0x1f;
const FIRST_SATA_CONTROLLER_ADDRESS = 0xa;

/** A read waits this long for the agent to serve the backup again, so the guest never sees an outage as an error. */
const RECONNECT_SECONDS = 10 * 365 * 24 * 3_600;

/** The ID of the thread that all virtio and SCSI disks of a VM share. */
export const IO_THREAD_ID = 'disk-io';

const NIC_DRIVERS = { virtio: 'virtio-net-pci', e1000e: 'e1000e', e1000: 'e1000', vmxnet3: 'vmxnet3' } as const;

export const diskDeviceId = (slot: number): string => `disk-device${slot}`;
/** Returns the QEMU device ID of a SCSI disk. Its controller has the ID `diskDeviceId(slot)`. */
export const scsiDiskId = (slot: number): string => `scsi-disk${slot}`;
export const nicDeviceId = (slot: number): string => `nic-device${slot}`;
/** Returns the QEMU device ID of CD drive 0 or 1. */
export const cdDeviceId = (drive: number): string => `cd-device${drive}`;
/** Returns the block node name of the medium in CD drive 0 or 1. */
export const cdNode = (drive: number): string => `iso${drive}`;

/**
 * Returns the PCIe root ports of all slots, because ports cannot be added to a running VM. The seed's port follows those
 * of the disks, so that Linux names the first disk /dev/vda.
 */
export const buildRootPorts = (): Properties[] => {
  const listPorts = (prefix: string, length: number) => Array.from({ length }, (_, slot) => `${prefix}-port${slot}`);
  const ids = [
    ...listPorts('disk', MAX_DISKS),
    ...listPorts('nic', MAX_NICS),
    'seed-port',
    ...listPorts('spare', SPARE_PORTS),
  ];
  return ids.map((id, index) => ({
    driver: 'pcie-root-port',
    id,
    bus: 'pcie.0',
    addr: `${(FIRST_PORT_ADDRESS + Math.floor(index / PORTS_PER_ADDRESS)).toString(16)}.${index % PORTS_PER_ADDRESS}`,
    chassis: index + 1,
    multifunction: true,
    // x86 has I/O address space for only about ten bridges. Only the emulated NICs need it.
    ...(id.startsWith('nic') ? {} : { 'io-reserve': 0 }),
  }));
};

/** Returns the `bootindex` of a device, or undefined if the VM does not boot from its kind. */
const getBootIndex = (vm: SomeVmSettings, kind: VmSettings['bootOrder'][number], slot: number): number | undefined => {
  const position = getVmSettings(vm).bootOrder.indexOf(kind);
  return position === -1 ? undefined : 100 * (position + 1) + slot;
};

/** Returns the index of the additional SATA controller for a slot, or -1 for the built-in controller. */
const getSataController = (slot: number): number => Math.floor((slot - BUILT_IN_SATA_DISKS) / SATA_PORTS);

/** Returns the port of a SATA disk on its controller. */
const getSataPort = (slot: number): number =>
  slot < BUILT_IN_SATA_DISKS ? slot : (slot - BUILT_IN_SATA_DISKS) % SATA_PORTS;

/** Returns the PCI device number of a SATA disk's controller on the root bus, and the disk's port. */
export const locateSataDisk = (slot: number): { readonly device: number; readonly port: number } => ({
  device: slot < BUILT_IN_SATA_DISKS ? BUILT_IN_SATA_ADDRESS : FIRST_SATA_CONTROLLER_ADDRESS + getSataController(slot),
  port: getSataPort(slot),
});

/** Returns the additional controllers that SATA disks in these slots need. */
const buildSataControllers = (slots: readonly number[]): Properties[] =>
  [...new Set(slots.map(getSataController))]
    .filter((index) => index >= 0)
    .map((index) => ({
      driver: 'ich9-ahci',
      id: `sata${index}`,
      bus: 'pcie.0',
      addr: (FIRST_SATA_CONTROLLER_ADDRESS + index).toString(16),
    }));

/** Returns the properties that give a disk device its sector sizes. */
export const buildSectorProperties = ({ sectorFormat }: Pick<VmDisk, 'sectorFormat'>): Properties => {
  if (sectorFormat === undefined) return {};
  const { logicalBytes, physicalBytes } = SECTOR_FORMATS[sectorFormat];
  return { logical_block_size: logicalBytes, physical_block_size: physicalBytes };
};

/** QEMU takes a WWN only as a 64-bit JSON number, which a JavaScript number would round. */
const toJsonInteger = (hex: string): unknown =>
  (JSON as JSON & { rawJSON: (text: string) => unknown }).rawJSON(BigInt(`0x${hex}`).toString());

/**
 * Returns the devices of a disk whose block node is `diskNode(slot)`, in the order in which QEMU must add them. The
 * first has the ID `diskDeviceId(slot)`, and removing it removes the disk.
 *
 * Each SCSI disk has its own controller in the slot's root port. The VM's devices therefore depend only on its current
 * disks, and a guest can refuse the removal of a SCSI disk like that of any PCI device.
 */
export const buildDiskDevices = (vm: SomeVmSettings, disk: DiskDevice): Properties[] => {
  const { slot } = disk;
  const id = diskDeviceId(slot);
  const serial = getDiskSerial(disk);
  const bootindex = getBootIndex(vm, `disk${slot}`, slot) ?? getBootIndex(vm, 'disk', slot);
  const drive = { drive: diskNode(slot), serial, bootindex, ...buildSectorProperties(disk), ...PAUSE_ON_DISK_ERROR };
  const wwn = disk.wwn !== undefined && { wwn: toJsonInteger(disk.wwn) };
  const inRootPort = { bus: `disk-port${slot}`, addr: '0', id, iothread: disk.hasIoThread ? IO_THREAD_ID : undefined };
  const controller = getSataController(slot);
  const sataBus = `${controller < 0 ? 'ide' : `sata${controller}`}.${getSataPort(slot)}`;
  return {
    virtio: [{ driver: 'virtio-blk-pci', ...inRootPort, ...drive }],
    scsi: [
      { driver: 'virtio-scsi-pci', ...inRootPort },
      // Linux names the disk in /dev/disk/by-id after `device_id`, whose default has at most 20 characters.
      {
        driver: 'scsi-hd',
        bus: `${id}.0`,
        'scsi-id': 0,
        lun: 0,
        id: scsiDiskId(slot),
        device_id: serial,
        ...drive,
        ...wwn,
      },
    ],
    sata: [{ driver: 'ide-hd', bus: sataBus, id, ...drive, ...wwn }],
  }[getDiskBus(vm, disk)];
};

/** Returns the device of CD drive 0 or 1. `node` is the block node of the medium, or undefined for an empty drive. */
const buildCdDevice = (vm: SomeVmSettings, drive: number, node: string | undefined): Properties => ({
  ...(getVmSettings(vm).arch === 'x86_64'
    ? { driver: 'ide-cd', bus: `ide.${BUILT_IN_SATA_DISKS + drive}` }
    : { driver: 'scsi-cd', bus: 'scsi.0', 'scsi-id': drive }),
  id: cdDeviceId(drive),
  drive: node,
  bootindex: getBootIndex(vm, 'cdrom', drive),
});

const readOnlyNodeOption = (node: string, volume: Volume, getPath: GetPath): string[] =>
  jsonOption('-blockdev', {
    'node-name': node,
    ...getBlockDriver(volume).describe(volume, { getPath, base: null }),
    'read-only': true,
  });

/** QEMU accepts this only as a node of its own, because it would combine inline options with the name in the header. */
const describeRestoreSource = (slot: number): Properties => ({
  'node-name': restoreSourceNode(slot),
  driver: 'nbd',
  'read-only': true,
  server: { type: 'unix', path: FILES.restoreSource },
  export: backupDiskFile(slot),
  'reconnect-delay': RECONNECT_SECONDS,
});

/** Returns the QEMU arguments that open the block node `diskNode(slot)`. QEMU must run in the VM's directory. */
export const buildDiskNodeArguments = (disk: PreparedDisk, getPath: GetPath): string[] => {
  const { slot, volume, base, access, isIncomplete } = disk;
  const source = isIncomplete ? jsonOption('-blockdev', describeRestoreSource(slot)) : [];
  if (isIncomplete && needsRestoreMap(volume))
    return [...source, ...jsonOption('-blockdev', describeMappedDisk(disk, getPath))];
  return [
    ...source,
    ...jsonOption('-blockdev', {
      'node-name': diskNode(slot),
      ...getBlockDriver(volume).describe(volume, { getPath, base, access }),
      ...(isIncomplete && { backing: restoreSourceNode(slot) }),
      discard: 'unmap',
    }),
  ];
};

/** Returns the QEMU arguments for a thread that handles disk requests instead of QEMU's main thread. */
export const buildIoThreadArguments = (): string[] => ['-object', `iothread,id=${IO_THREAD_ID}`];

/** Returns the QEMU arguments for the attached disks and their controllers. */
export const buildDiskArguments = (vm: SomeVmSettings, disks: readonly PreparedDisk[], getPath: GetPath): string[] => {
  const sataSlots = disks.filter((disk) => getDiskBus(vm, disk) === 'sata').map(({ slot }) => slot);
  const buildDisk = (disk: PreparedDisk): string[] => [
    ...buildDiskNodeArguments(disk, getPath),
    ...buildDiskDevices(vm, disk).flatMap(deviceOption),
  ];
  return [...buildSataControllers(sataSlots).flatMap(deviceOption), ...disks.flatMap(buildDisk)];
};

/** Returns the QEMU arguments for both CD drives, which exist even while they are empty. */
export const buildCdArguments = (spec: VmSpec, getPath: GetPath): string[] =>
  [spec.iso, spec.secondIso].flatMap((iso, drive) => [
    ...(iso ? readOnlyNodeOption(cdNode(drive), iso.volume, getPath) : []),
    ...deviceOption(buildCdDevice(spec, drive, iso ? cdNode(drive) : undefined)),
  ]);

/** Returns the QEMU arguments for the read-only disk that holds a cloud-init seed. */
export const buildSeedArguments = (seed: Volume, getPath: GetPath): string[] => [
  ...readOnlyNodeOption('seed', seed, getPath),
  ...deviceOption({ driver: 'virtio-blk-pci', drive: 'seed', bus: 'seed-port', serial: 'quorate-seed' }),
];

/** Returns the device of a NIC whose network backend is `net<slot>`, and has `queues` queue pairs. */
export const buildNicDevice = (
  vm: SomeVmSettings,
  nic: VmNic & { readonly slot: number },
  queues: number,
): Properties => {
  const { slot } = nic;
  const bootindex = getBootIndex(vm, 'network', slot);
  const model = getNicModel(vm, nic);
  return {
    driver: NIC_DRIVERS[model],
    id: nicDeviceId(slot),
    bus: `nic-port${slot}`,
    addr: '0',
    netdev: `net${slot}`,
    mac: nic.mac,
    host_mtu: model === 'virtio' ? getGuestMtu(nic.network) : undefined,
    // vhost-net lacks this feature, so a guest that uses it could not migrate to a node that has vhost-net.
    queue_reset: model === 'virtio' ? false : undefined,
    // Each pair has two interrupts. The control queue and configuration changes have one each.
    ...(queues > 1 && { mq: true, vectors: 2 * queues + 2 }),
    // A boot ROM is part of the migrated state, and its size can differ between hosts. Only network boot needs it.
    ...(bootindex === undefined ? { romfile: '' } : { bootindex }),
  };
};
