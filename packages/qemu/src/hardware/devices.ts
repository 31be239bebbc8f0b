/**
 * The disks, CD drives and NICs of hardware version 2. A device's address depends only on its slot, so a hot-plugged
 * device has the same address after a restart or a migration. The results suit both `-device` and QMP's `device_add`.
 */
import { getNicModel } from '@quorate/core/compute/nic-options';
import { getGuestMtu } from '@quorate/core/compute/overlay';
import { MAX_DISKS, MAX_NICS, type VmDisk, type VmNic } from '@quorate/core/compute/vm';
import { getDiskBus, getDiskSerial } from '@quorate/core/compute/vm-disks';
import { getVmSettings, type SomeVmSettings, type VmSettings } from '@quorate/core/compute/vm-settings';
import { diskNode } from '../arguments';
import { PAUSE_ON_DISK_ERROR, type Properties } from './options';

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
const FIRST_SATA_CONTROLLER_ADDRESS = 0xa;

const NIC_DRIVERS = { virtio: 'virtio-net-pci', e1000e: 'e1000e', e1000: 'e1000', vmxnet3: 'vmxnet3' } as const;

/** Returns the QEMU device ID of the disk in a slot. */
export const diskDeviceId = (slot: number): string => `disk-device${slot}`;
/** Returns the QEMU device ID of the NIC in a slot. */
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

/** Returns the additional controllers that SATA disks in these slots need. */
export const buildSataControllers = (slots: readonly number[]): Properties[] =>
  [...new Set(slots.map(getSataController))]
    .filter((index) => index >= 0)
    .map((index) => ({
      driver: 'ich9-ahci',
      id: `sata${index}`,
      bus: 'pcie.0',
      addr: (FIRST_SATA_CONTROLLER_ADDRESS + index).toString(16),
    }));

/** Returns the device of a disk whose block node is `diskNode(slot)`. QEMU cannot hot-plug a SATA disk. */
export const buildDiskDevice = (vm: SomeVmSettings, disk: VmDisk, slot: number): Properties => {
  const controller = getSataController(slot);
  const sataBus = controller < 0 ? `ide.${slot}` : `sata${controller}.${(slot - BUILT_IN_SATA_DISKS) % SATA_PORTS}`;
  return {
    ...(getDiskBus(vm, disk) === 'sata'
      ? { driver: 'ide-hd', bus: sataBus }
      : { driver: 'virtio-blk-pci', bus: `disk-port${slot}`, addr: '0' }),
    id: diskDeviceId(slot),
    drive: diskNode(slot),
    serial: getDiskSerial({ ...disk, slot }),
    bootindex: getBootIndex(vm, 'disk', slot),
    ...PAUSE_ON_DISK_ERROR,
  };
};

/** Returns the device of CD drive 0 or 1. `node` is the block node of the medium, or undefined for an empty drive. */
export const buildCdDevice = (vm: SomeVmSettings, drive: number, node: string | undefined): Properties => ({
  ...(getVmSettings(vm).arch === 'x86_64'
    ? { driver: 'ide-cd', bus: `ide.${BUILT_IN_SATA_DISKS + drive}` }
    : { driver: 'scsi-cd', bus: 'scsi.0', 'scsi-id': drive }),
  id: cdDeviceId(drive),
  drive: node,
  bootindex: getBootIndex(vm, 'cdrom', drive),
});

/** Returns the device of a NIC whose network backend is `net<slot>`. */
export const buildNicDevice = (vm: SomeVmSettings, nic: VmNic, slot: number): Properties => {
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
    // A boot ROM is part of the migrated state, and its size can differ between hosts. Only network boot needs it.
    ...(bootindex === undefined ? { romfile: '' } : { bootindex }),
  };
};
