/**
 * Hardware version 2: a q35 PC, or the `virt` board for aarch64. Every PCI device has a fixed address. A change to the
 * devices that all VMs have requires a new hardware version, because running VMs and memory snapshots depend on them.
 */
import { createHash } from 'node:crypto';
import type { VmSpec } from '@quorate/core/vms/vm';
import { getClock, getVmSettings } from '@quorate/core/vms/vm-settings';
import { FILES } from '../arguments';
import { buildCpuOption } from './cpu';
import { buildRootPorts } from './devices';
import { deviceOption, type HardwareInput, type Properties } from './options';

const onRootBus = (addr: string, properties: Properties): string[] =>
  deviceOption({ ...properties, bus: 'pcie.0', addr });

/** Returns the QEMU arguments for the board, the CPUs and the built-in devices, which every VM has. */
export const buildVersion2 = (input: HardwareInput): string[] => {
  const { spec, accel } = input;
  return [
    ...(getVmSettings(spec).arch === 'x86_64' ? buildPcBoard(input) : buildArmBoard(input)),
    // Desktop editions of Windows use at most two sockets.
    ...['-smp', `${spec.cpus},sockets=1,cores=${spec.cpus},threads=1`, '-cpu', buildCpuOption(spec, accel)],
    // The agent handles an expired watchdog like a panic.
    ...['-boot', 'strict=on', '-action', 'watchdog=pause'],
    ...onRootBus('2', { driver: 'qemu-xhci', id: 'usb' }),
    ...deviceOption({ driver: 'usb-tablet', bus: 'usb.0', port: '1' }),
    ...(getVmSettings(spec).arch === 'x86_64' ? [] : deviceOption({ driver: 'usb-kbd', bus: 'usb.0', port: '2' })),
    ...onRootBus('3', { driver: 'virtio-rng-pci' }),
    ...onRootBus('4', { driver: 'virtio-balloon-pci', id: 'balloon', 'free-page-reporting': true }),
    ...onRootBus('5', { driver: 'virtio-serial-pci', id: 'channels', max_ports: 4 }),
    ...['-chardev', `socket,id=guest-agent,path=${FILES.guestAgent},server=on,wait=off`],
    ...deviceOption({
      driver: 'virtserialport',
      id: 'guest-agent-port',
      bus: 'channels.0',
      chardev: 'guest-agent',
      name: 'org.qemu.guest_agent.0',
    }),
    ...onRootBus('6', { driver: 'i6300esb' }),
    ...['-qmp', `unix:${FILES.fileMonitor},server=on,wait=off`],
    ...buildRootPorts().flatMap(deviceOption),
  ];
};

/** Windows counts the clock's interrupts, so QEMU must deliver those that the guest has missed. */
const buildClock = (spec: VmSpec): string[] => {
  const isWindows = getVmSettings(spec).profile === 'windows';
  const options = [getClock(spec) === 'local' && 'base=localtime', isWindows && 'driftfix=slew'].filter(Boolean);
  return options.length === 0 ? [] : ['-rtc', options.join()];
};

const buildPcBoard = ({ spec, machineType }: HardwareInput): string[] => [
  ...['-machine', `${machineType ?? 'q35'},dump-guest-core=off`],
  // A guest that suspends itself would keep its memory allocated and look like an outage.
  ...['-global', 'ICH9-LPC.disable_s3=1', '-global', 'ICH9-LPC.disable_s4=1'],
  ...buildClock(spec),
  ...onRootBus('1', { driver: 'VGA' }),
  ...deviceOption({ driver: 'pvpanic' }),
  ...deviceOption({ driver: 'vmgenid', guid: getGenerationId(spec) }),
];

const buildArmBoard = ({ spec, accel, machineType }: HardwareInput): string[] => [
  ...['-machine', `${machineType ?? 'virt'},gic-version=${accel === 'kvm' ? 'host' : '3'},dump-guest-core=off`],
  ...buildClock(spec),
  ...onRootBus('1', { driver: 'virtio-gpu-pci' }),
  ...onRootBus('7', { driver: 'pvpanic-pci' }),
  ...onRootBus('8', { driver: 'virtio-scsi-pci', id: 'scsi' }),
];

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
