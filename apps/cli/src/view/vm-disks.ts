/** Formats the disks of a VM. */

import type { Vm } from '@quorate/core/api/vms';
import { describeVmDevices } from '@quorate/core/descriptions/devices';
import {
  describeDiskHardware,
  describeDiskLimits,
  describeDiskState,
  type ListedDisk,
  listVmDisks,
} from '@quorate/core/descriptions/vm-disks';
import { formatBytes } from '@quorate/core/text/format';
import { type DisplayOptions, formatTable } from './table';

export const formatVmDisks = (vm: Vm, display: DisplayOptions): string =>
  formatTable<ListedDisk>(
    [
      { title: 'DISK', cell: ({ slot }) => String(slot) },
      { title: 'SIZE', cell: ({ sizeBytes }) => formatBytes(sizeBytes) },
      { title: 'POOL', cell: ({ pool }) => pool },
      { title: 'BUS', cell: (disk) => [disk.bus, describeDiskHardware(disk)].filter(Boolean).join(', ') },
      { title: 'SERIAL', cell: ({ serial }) => serial ?? '-' },
      { title: 'LIMITS', cell: (disk) => describeDiskLimits(disk) ?? '-' },
      { title: 'STATE', cell: describeDiskState },
    ],
    listVmDisks(vm),
    display,
  );

const formatDiskLine = (disk: ListedDisk): string =>
  [
    formatBytes(disk.sizeBytes),
    `${disk.pool}/${disk.volume}`,
    disk.image && `from image ${disk.image}`,
    describeDiskHardware(disk),
    describeDiskLimits(disk),
    (disk.isPending || !disk.isAttached || disk.backup === false) && describeDiskState(disk),
  ]
    .filter(Boolean)
    .join(', ');

/** Returns the lines of `quorate vm show` about disks, CD drives and devices. */
export const getStorageLines = (vm: Vm) => [
  ...listVmDisks(vm).map((disk) => [`Disk ${disk.slot}`, formatDiskLine(disk)] as const),
  ['ISO image', vm.spec.iso ?? null] as const,
  ['Second ISO image', vm.spec.secondIso ?? null] as const,
  ['Devices', describeVmDevices(vm.spec.devices)] as const,
  ['Booted from', vm.status.bootIso ? `ISO image ${vm.status.bootIso}, until the VM is stopped` : null] as const,
];
