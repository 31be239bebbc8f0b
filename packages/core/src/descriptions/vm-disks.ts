/** Lists and describes the disks of a VM for the CLI and the dashboard. */
import type { VmDiskInfo } from '../api/vm-disks';
import type { Vm } from '../api/vms';
import { formatBytes } from '../text/format';
import { DISK_BUSES, SECTOR_FORMATS } from '../vms/vm-disks';

export type ListedDisk = VmDiskInfo & { readonly isAttached: boolean };
type WithDisks = { readonly status: Pick<Vm['status'], 'disks' | 'unusedDisks'> };

/** Returns the attached and the unused disks, ordered by slot. */
export const listVmDisks = ({ status: { disks, unusedDisks = [] } }: WithDisks): ListedDisk[] =>
  [...disks, ...unusedDisks]
    .map((disk, index) => ({ ...disk, isAttached: index < disks.length }))
    .sort((a, b) => a.slot - b.slot);

/** Describes a disk's state, such as "attached, not backed up" or "detach pending (waiting for the guest)". */
export const describeDiskState = (disk: ListedDisk): string =>
  `${describeAttachment(disk)}${disk.backup === false ? ', not backed up' : ''}`;

/** Returns a sentence that names the disks that a new backup of the VM would lack, or null if there are none. */
export const describeDisksWithoutBackup = (vm: WithDisks): string | null => {
  const slots = listVmDisks(vm).flatMap(({ slot, backup, isAttached }) =>
    backup === false || !isAttached ? slot : [],
  );
  return slots.length === 0 ? null : `Backups exclude ${slots.length === 1 ? 'disk' : 'disks'} ${slots.join(', ')}.`;
};

const describeAttachment = ({ isAttached, isPending, bus }: ListedDisk): string => {
  if (!isPending) return isAttached ? 'attached' : 'unused';
  if (isAttached) return 'attach pending (applies at the next start)';
  return `detach pending (${DISK_BUSES[bus].canHotPlug ? 'waiting for the guest' : 'applies at the next start'})`;
};

/** Describes the sector format and the WWN, such as "4096-byte sectors". Returns null if the disk has neither. */
export const describeDiskHardware = ({ sectorFormat, wwn }: Pick<VmDiskInfo, 'sectorFormat' | 'wwn'>): string | null =>
  [sectorFormat && SECTOR_FORMATS[sectorFormat].label, wwn && `WWN ${wwn}`].filter(Boolean).join(', ') || null;

/** Describes a disk's limits, such as "50 MiB/s, 500 IOPS". Returns null if the disk has none. */
export const describeDiskLimits = ({ limits: { bytesPerSecond, iops } = {} }: VmDiskInfo): string | null => {
  const parts = [bytesPerSecond && `${formatBytes(bytesPerSecond)}/s`, iops && `${iops} IOPS`];
  return parts.filter(Boolean).join(', ') || null;
};
