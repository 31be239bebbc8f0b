/** Finds the disks of passthrough devices. The host sees them while their VM is stopped, and must not erase them. */
import { type DeviceReservation, matchSelector } from '@quorate/core/hosts/devices';
import type { DiskUse } from '@quorate/core/hosts/disks';
import { isWithin, listSysfsDisks, readSysfsDevices } from '../devices/sysfs';

/** The use of each reserved disk, by device path. */
export type ReservedDisks = ReadonlyMap<string, DiskUse>;

/** Returns the disks that are connected to the reserved hardware. `root` is "/" except in tests. */
export const findReservedDisks = async (
  reservations: readonly DeviceReservation[],
  root = '/',
): Promise<ReservedDisks> => {
  const uses = new Map<string, DiskUse>();
  if (reservations.length === 0) return uses;
  const all = await readSysfsDevices(root);
  const disks = await listSysfsDisks(root);
  for (const { vm, selector } of reservations) {
    // If several USB devices match, each of them may have the VM's data.
    const candidates = selector.type === 'usb' ? all.map((device) => [device]) : [all];
    const hardware = candidates
      .map((devices) => matchSelector(selector, devices))
      .flatMap((match) => ('found' in match ? match.found : []));
    for (const { path, file } of disks)
      if (hardware.some((device) => isWithin(path, device.path)))
        uses.set(file, { kind: 'reserved', message: `is reserved for VM ${vm}` });
  }
  return uses;
};
