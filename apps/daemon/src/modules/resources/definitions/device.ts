/** Stores the named PCI and USB devices. See ../../hosts/devices/DESIGN.md. */
import { deviceKind } from '@quorate/core/api/devices';
import type { DeviceDefinitions } from '@quorate/core/placement/device-assignment';
import type { Resources } from '../../../platform/resources/resource-store';
import { createHoldStore, isNewerThanHold } from './hold';
import { defineStandardResource } from './standard';

export const deviceResource = defineStandardResource(deviceKind);

/** Returns the specs by name. Read the allocation guard first, which every change of a device updates. */
export const readDeviceDefinitions = async (resources: Resources, signal: AbortSignal): Promise<DeviceDefinitions> => {
  const devices = (await resources.of(deviceResource).read(signal)).all();
  const hold = devices.length === 0 ? null : await createHoldStore(resources).read(signal);
  return new Map(
    devices.map(({ name, value }) => {
      // A review that knows the state before the restore has already removed the revoked grants.
      const isHeld = hold !== null && !hold.isComplete && !isNewerThanHold(hold, value);
      return [name, isHeld ? { ...value.spec, heldByRestore: hold.id } : value.spec];
    }),
  );
};
