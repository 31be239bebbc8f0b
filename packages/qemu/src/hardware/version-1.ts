/**
 * Hardware version 1: the i440FX PC of Quorate 0.3. These devices and their order must never change, because running
 * VMs and memory snapshots depend on them.
 */
import { diskNode } from '../arguments';
import { diskNodeOption, type HardwareInput, jsonOption, PAUSE_ON_DISK_ERROR, readOnlyNodeOption } from './options';

/** Returns the QEMU arguments for the board, the CPUs and all devices except the NICs. */
export const buildVersion1 = (input: HardwareInput): string[] => {
  const { spec, accel, board } = input;
  const disks = spec.disks.flatMap(({ volume }, index) => [
    ...diskNodeOption(input, volume, { index, slot: index }),
    ...jsonOption('-device', {
      driver: 'virtio-blk-pci',
      drive: diskNode(index),
      ...PAUSE_ON_DISK_ERROR,
      ...(index === 0 ? { bootindex: 1 } : {}),
    }),
  ]);
  return [
    ...['-machine', `${board ?? 'pc'},dump-guest-core=off`, '-smp', String(spec.cpus)],
    ...['-cpu', accel === 'kvm' ? 'host' : 'max', '-device', 'pvpanic', '-device', 'VGA'],
    ...['-device', 'qemu-xhci,p2=1,p3=1', '-device', 'usb-tablet', '-device', 'virtio-rng-pci'],
    ...disks,
    // The seed device must use JSON too. QEMU assigns slots to non-JSON devices first, which would make it the first
    // disk.
    ...(spec.seed === null
      ? []
      : [
          ...readOnlyNodeOption(input, 'seed', spec.seed),
          ...jsonOption('-device', { driver: 'virtio-blk-pci', drive: 'seed' }),
        ]),
    ...(spec.iso === null
      ? []
      : [...readOnlyNodeOption(input, 'iso', spec.iso.volume), '-device', 'ide-cd,drive=iso,bootindex=2']),
  ];
};
