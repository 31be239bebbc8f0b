/** Finds the disks of passthrough devices. The host sees them while their VM is stopped, and must not erase them. */
import { type DeviceReservation, matchSelector } from '@quorate/core/hosts/devices';
import type { DiskUse } from '@quorate/core/hosts/disks';
import { createKnownDisks, listCandidates } from '../devices/known-disks';
import { isWithin, listSysfsDisks } from '../devices/sysfs';

/** The use of each reserved disk, by device path. */
export type ReservedDisks = ReadonlyMap<string, DiskUse>;

/**
 * Returns the disks that are or were connected to the reserved hardware. If a selector has no unique match, all
 * hardware that may be the device counts as reserved. `root` is "/" except in tests.
 *
 * @throws AppError `RECORD_UNREADABLE` if the list of known disks is unreadable.
 */
export const findReservedDisks = async (
  reservations: readonly DeviceReservation[],
  stateDir: string,
  root = '/',
): Promise<ReservedDisks> => {
  const uses = new Map<string, DiskUse>();
  if (reservations.length === 0) return uses;
  const knownDisks = createKnownDisks({ stateDir, root });
  const listHistory = await knownDisks.readHistory();
  const all = await knownDisks.readDevices(reservations.map(({ selector }) => selector));
  const disks = await listSysfsDisks(root);
  for (const reservation of reservations) {
    const match = matchSelector(reservation.selector, all);
    const isCertain = 'found' in match;
    const hardware = isCertain ? match.found : listCandidates(reservation.selector, all).flat();
    for (const { path, file } of disks)
      if (hardware.some((device) => isWithin(path, device.path)) && (isCertain || !uses.has(file)))
        uses.set(file, { kind: 'reserved', message: describeReservation(reservation, isCertain) });
  }
  for (const { device, selector } of reservations) {
    const message = `was connected to device ${device} (to release the disk, remove the device from its VM, and then remove and add its mapping)`;
    for (const { path, file } of disks)
      if (!uses.has(file) && listHistory(selector).some((former) => isWithin(path, former)))
        uses.set(file, { kind: 'reserved', message });
  }
  return uses;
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
