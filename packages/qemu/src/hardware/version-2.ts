/**
 * Hardware version 2: a q35 PC, or the `virt` board for aarch64. Every PCI device has a fixed address. A change to the
 * devices that all VMs have requires a new hardware version, because running VMs and memory snapshots depend on them.
 */
import { createHash } from 'node:crypto';
import { getSlot, type VmSpec } from '@quorate/core/compute/vm';
import { getDiskBus } from '@quorate/core/compute/vm-disks';
import { getVmSettings } from '@quorate/core/compute/vm-settings';
import { FILES } from '../arguments';
import { buildCpuOption } from './cpu';
import { buildCdDevice, buildDiskDevice, buildRootPorts, buildSataControllers, cdNode } from './devices';
import { diskNodeOption, type HardwareInput, jsonOption, type Properties, readOnlyNodeOption } from './options';

const device = (properties: Properties): string[] => jsonOption('-device', properties);
const onRootBus = (addr: string, properties: Properties): string[] => device({ ...properties, bus: 'pcie.0', addr });

/** Returns the QEMU arguments for the board, the CPUs and all devices except the NICs, the UEFI firmware and the TPM. */
export const buildVersion2 = (input: HardwareInput): string[] => {
  const { spec, accel } = input;
  return [
    ...(getVmSettings(spec).arch === 'x86_64' ? buildPcBoard(input) : buildArmBoard(input)),
    // Desktop editions of Windows use at most two sockets.
    ...['-smp', `${spec.cpus},sockets=1,cores=${spec.cpus},threads=1`, '-cpu', buildCpuOption(spec, accel)],
    // The agent handles an expired watchdog like a panic.
    ...['-boot', 'strict=on', '-action', 'watchdog=pause'],
    ...onRootBus('2', { driver: 'qemu-xhci', id: 'usb' }),
    ...device({ driver: 'usb-tablet', bus: 'usb.0', port: '1' }),
    ...(getVmSettings(spec).arch === 'x86_64' ? [] : device({ driver: 'usb-kbd', bus: 'usb.0', port: '2' })),
    ...onRootBus('3', { driver: 'virtio-rng-pci' }),
    ...onRootBus('4', { driver: 'virtio-balloon-pci', id: 'balloon', 'free-page-reporting': true }),
    ...onRootBus('5', { driver: 'virtio-serial-pci', id: 'channels', max_ports: 4 }),
    ...['-chardev', `socket,id=guest-agent,path=${FILES.guestAgent},server=on,wait=off`],
    ...device({
      driver: 'virtserialport',
      id: 'guest-agent-port',
      bus: 'channels.0',
      chardev: 'guest-agent',
      name: 'org.qemu.guest_agent.0',
    }),
    ...onRootBus('6', { driver: 'i6300esb' }),
    ...['-qmp', `unix:${FILES.fileMonitor},server=on,wait=off`],
    ...buildRootPorts().flatMap(device),
    ...buildStorage(input),
  ];
};

const buildPcBoard = ({ spec, machineType }: HardwareInput): string[] => [
  ...['-machine', `${machineType ?? 'q35'},dump-guest-core=off`],
  // A guest that suspends itself would keep its memory allocated and look like an outage.
  ...['-global', 'ICH9-LPC.disable_s3=1', '-global', 'ICH9-LPC.disable_s4=1'],
  ...(getVmSettings(spec).profile === 'windows' ? ['-rtc', 'base=localtime,driftfix=slew'] : []),
  ...onRootBus('1', { driver: 'VGA' }),
  ...device({ driver: 'pvpanic' }),
  ...device({ driver: 'vmgenid', guid: getGenerationId(spec) }),
];

const buildArmBoard = ({ accel, machineType }: HardwareInput): string[] => [
  ...['-machine', `${machineType ?? 'virt'},gic-version=${accel === 'kvm' ? 'host' : '3'},dump-guest-core=off`],
  ...onRootBus('1', { driver: 'virtio-gpu-pci' }),
  ...onRootBus('7', { driver: 'pvpanic-pci' }),
  ...onRootBus('8', { driver: 'virtio-scsi-pci', id: 'scsi' }),
];

const buildStorage = (input: HardwareInput): string[] => {
  const { spec } = input;
  const sataSlots = spec.disks.flatMap((disk, index) =>
    getDiskBus(spec, disk) === 'sata' ? [getSlot(disk, index)] : [],
  );
  const disks = spec.disks.flatMap((disk, index) => {
    const slot = getSlot(disk, index);
    return [...diskNodeOption(input, disk.volume, { index, slot }), ...device(buildDiskDevice(spec, disk, slot))];
  });
  const cdDrives = [spec.iso, spec.secondIso].flatMap((iso, drive) =>
    iso
      ? [...readOnlyNodeOption(input, cdNode(drive), iso.volume), ...device(buildCdDevice(spec, drive, cdNode(drive)))]
      : device(buildCdDevice(spec, drive, undefined)),
  );
  const seed =
    spec.seed === null
      ? []
      : [
          ...readOnlyNodeOption(input, 'seed', spec.seed),
          ...device({ driver: 'virtio-blk-pci', drive: 'seed', bus: 'seed-port', serial: 'quorate-seed' }),
        ];
  return [...buildSataControllers(sataSlots).flatMap(device), ...disks, ...cdDrives, ...seed];
};

/**
 * Returns the VM generation ID. It changes when the VM is cloned, restored or reverted, and stays the same across
 * restarts and migrations. Source: QEMU's docs/specs/vmgenid.
 */
export const getGenerationId = ({
  id,
  createdAt,
  revertedBy,
}: Pick<VmSpec, 'id' | 'createdAt' | 'revertedBy'>): string =>
  createHash('sha256')
    .update(JSON.stringify([id, createdAt, revertedBy]))
    .digest('hex')
    .replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, '$1-$2-$3-$4-$5');
