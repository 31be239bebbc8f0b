/** Converts the disks and CD drives of a VM for the API. */
import type { VmDiskInfo } from '@quorate/core/api/vm-disks';
import type { VmSpec } from '@quorate/core/compute/vm';
import { getAttachedDisks, getDiskBus, getDiskSerial, type SlottedDisk } from '@quorate/core/compute/vm-disks';
import type { VmReport } from '../../definitions/vm';

/** Returns the API fields about a VM's disks and CD drives. `report` is the last report of the VM's node. */
export const toStorageFields = (spec: VmSpec, report: VmReport | null) => {
  const toInfo = (disk: SlottedDisk): VmDiskInfo => ({
    slot: disk.slot,
    pool: disk.volume.pool.name,
    volume: disk.volume.name,
    sizeBytes: disk.sizeBytes,
    image: disk.image,
    bus: getDiskBus(spec, disk),
    serial: getDiskSerial(disk),
    limits: disk.limits,
    isPending: report?.pendingDiskSlots?.includes(disk.slot) ?? false,
  });
  return {
    disks: getAttachedDisks(spec).map(toInfo),
    unusedDisks: spec.unusedDisks?.map(toInfo),
    iso: spec.iso?.image ?? null,
    secondIso: spec.secondIso?.image,
    bootIso: report?.bootIso,
  };
};
