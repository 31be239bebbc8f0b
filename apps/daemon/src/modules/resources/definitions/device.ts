/** Stores the named PCI and USB devices. See ../../hosts/devices/DESIGN.md. */
import { deviceKind } from '@quorate/core/api/devices';
import type { DeviceDefinitions } from '@quorate/core/placement/device-assignment';
import type { Resources } from '../../../platform/resources/resource-store';
import { defineStandardResource } from './standard';

export const deviceResource = defineStandardResource(deviceKind);

/** Returns the specs by name. Read the allocation guard first, which every change of a device updates. */
export const readDeviceDefinitions = async (resources: Resources, signal: AbortSignal): Promise<DeviceDefinitions> => {
  const devices = (await resources.of(deviceResource).read(signal)).all();
  return new Map(devices.map(({ name, value }) => [name, value.spec]));
};
