/** Sends the hardware of VMs and mappings to its host, which does not know the devices of a stopped VM. */

import { HOST_CALLS } from '@quorate/core/api/host-service';
import { AppError } from '@quorate/core/errors/app-error';
import type { DeviceReservation } from '@quorate/core/hosts/devices';
import { isSameHardware } from '@quorate/core/placement/device-assignment';
import { DeviceSelectorSchema } from '@quorate/core/vms/passthrough';
import * as z from 'zod';
import type { Resources } from '../../../platform/resources/resource-store';
import type { HostCalls } from '../../nodes/host-service/calls';
import { deviceResource, readDeviceDefinitions } from '../../resources/definitions/device';
import { createVmsStore } from '../../resources/definitions/vm';
import { listMappings } from './mappings';

/**
 * Fills in the field `reserved` of every call that has it, so that no feature can offer or erase the disk of a
 * passthrough device. Such a call also throws the errors of an etcd read, or `RECORD_UNREADABLE`.
 */
export const withReservations =
  (calls: HostCalls, resources: Resources): HostCalls =>
  (host) => ({
    call: async (name, input, signal) => {
      const schema: z.ZodType = HOST_CALLS[name].input;
      if (!(schema instanceof z.ZodObject && 'reserved' in schema.shape)) return calls(host).call(name, input, signal);
      return calls(host).call(name, { ...input, reserved: await readReservations(resources, host, signal) }, signal);
    },
  });

/**
 * A mapping without a known VM is reserved too. Its VM may have an unreadable record, or may be without the device
 * only while an administrator changes the mapping's address.
 */
const readReservations = async (
  resources: Resources,
  host: string,
  signal: AbortSignal,
): Promise<DeviceReservation[]> => {
  const definitions = await readDeviceDefinitions(resources, signal);
  const vms = await createVmsStore(resources).read(signal);
  const [unreadableVm] = vms.unreadable();
  const [unreadableDevice] = resources.of(deviceResource).cache.unreadable();
  if (unreadableVm !== undefined && unreadableDevice !== undefined)
    throw new AppError('RECORD_UNREADABLE', {
      message: `the reserved disks of host ${host} are unknown, because the records of VM ${unreadableVm} and device ${unreadableDevice} are unreadable`,
      hint: 'Upgrade all control plane hosts to the same version. If the error persists, report it as a bug.',
    });
  const assigned = vms
    .find('node', host)
    .flatMap(({ value: { spec } }) => (spec.devices ?? []).map((entry) => ({ ...entry, vm: spec.name })));
  const unassigned = listMappings(definitions, host).filter(
    (mapping) => !assigned.some((entry) => isSameHardware(entry, mapping)),
  );
  return [
    ...unassigned.map((mapping) => ({ device: mapping.device, selector: DeviceSelectorSchema.parse(mapping) })),
    ...assigned.map((entry) => ({ device: entry.name, vm: entry.vm, selector: DeviceSelectorSchema.parse(entry) })),
  ];
};
