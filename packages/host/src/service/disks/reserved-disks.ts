/** Finds the disks of passthrough devices. The host sees them while their VM is stopped, and must not erase them. */
import type { DeviceSelector } from '@quorate/core/compute/passthrough';
import { type DeviceReservation, matchSelector } from '@quorate/core/hosts/devices';
import type { DiskUse } from '@quorate/core/hosts/disks';
import { isWithin, listSysfsDisks, readSysfsDevices, type SysfsDevice } from '../devices/sysfs';

/** The use of each reserved disk, by device path. */
export type ReservedDisks = ReadonlyMap<string, DiskUse>;

/**
 * Returns the disks that are connected to the reserved hardware. If a selector has no unique match, all hardware that
 * may be the device counts as reserved. `root` is "/" except in tests.
 */
export const findReservedDisks = async (
  reservations: readonly DeviceReservation[],
  root = '/',
): Promise<ReservedDisks> => {
  const uses = new Map<string, DiskUse>();
  if (reservations.length === 0) return uses;
  const all = await readSysfsDevices(root);
  const disks = await listSysfsDisks(root);
  for (const reservation of reservations) {
    const match = matchSelector(reservation.selector, all);
    const isCertain = 'found' in match;
    const hardware = isCertain ? match.found : findAtAnyAddress(reservation.selector, all);
    for (const { path, file } of disks)
      if (hardware.some((device) => isWithin(path, device.path)) && (isCertain || !uses.has(file)))
        uses.set(file, { kind: 'reserved', message: describeReservation(reservation, isCertain) });
  }
  return uses;
};

/** Returns the hardware that the selector would match if it had another address. */
const findAtAnyAddress = (selector: DeviceSelector, all: readonly SysfsDevice[]): SysfsDevice[] => {
  const isWholeSlot = selector.type === 'pci' && !selector.address?.includes('.');
  return all.flatMap(({ address }) => {
    const match = matchSelector({ ...selector, address: isWholeSlot ? address.replace(/\.\d$/, '') : address }, all);
    return 'found' in match ? match.found : [];
  });
};

/** The clause fits `HostTextSchema` even with the longest names. */
const describeReservation = ({ device, vm }: DeviceReservation, isCertain: boolean): string => {
  const owner = vm === undefined ? `device ${device}` : `VM ${vm}`;
  const remedy = vm === undefined ? 'correct its mapping' : 'remove the device from the VM and correct its mapping';
  if (!isCertain)
    return `may be reserved for ${owner}, whose hardware is missing or ambiguous (reconnect the hardware, or ${remedy})`;
  const steps = vm === undefined ? "the device's mapping" : `device ${device} from the VM, and then its mapping`;
  return `is reserved for ${owner} (to release the disk, remove ${steps})`;
};
