/** Compares the mappings of named devices with the hardware that hosts report. The functions are pure. */

import type { Consequence } from '@quorate/core/api/consequences';
import { AppError } from '@quorate/core/errors/app-error';
import type { PublishedFacts } from '@quorate/core/health/catalog';
import {
  areInseparable,
  type DeviceIdentity,
  type HostDevice,
  type HostDevices,
  matchSelector,
} from '@quorate/core/hosts/devices';
import { type DeviceDefinitions, isSameHardware } from '@quorate/core/placement/device-assignment';
import { formatSelector } from '@quorate/core/vms/passthrough';

/** Lists the mappings of all devices on one node, each with the name and the type of its device. */
export const listMappings = (definitions: DeviceDefinitions, node: string) =>
  [...definitions].flatMap(([device, { type, mappings }]) =>
    mappings.filter((mapping) => mapping.node === node).map((mapping) => ({ ...mapping, device, type })),
  );
type Mapping = ReturnType<typeof listMappings>[number];

/** Returns the hardware that a mapping selects, which is empty without a unique match. */
export const findHardware = (mapping: Mapping, { devices }: HostDevices): readonly HostDevice[] => {
  const match = matchSelector(mapping, devices);
  return 'found' in match ? match.found : [];
};

/**
 * Checks new mappings against a host's hardware. `mappings` are all mappings of that host, including `added`.
 *
 * @throws AppError `DEVICE_MISSING`, `DEVICE_UNUSABLE`, or `CONFLICT` if another mapping has the same hardware or group.
 */
export const requireUsableMappings = (
  { added, mappings }: Record<'added' | 'mappings', readonly Mapping[]>,
  host: HostDevices,
): void => {
  for (const mapping of added) {
    const { node, type } = mapping;
    if (type === 'pci' && host.pciProblem !== null)
      throw new AppError('DEVICE_UNUSABLE', {
        message: `host ${node} cannot pass through PCI devices`,
        hint: host.pciProblem,
      });
    const match = matchSelector(mapping, host.devices);
    if ('mismatch' in match) throw new AppError('DEVICE_MISSING', { message: `on host ${node}, ${match.mismatch}` });
    for (const { address, problem } of match.found)
      if (problem !== null) throw new AppError('DEVICE_UNUSABLE', { message: `${address} on host ${node} ${problem}` });
    const overlaps = (other: Mapping): boolean =>
      isSameHardware(other, mapping) ||
      findHardware(other, host).some((theirs) => match.found.some((ours) => areInseparable(ours, theirs)));
    const other = mappings.find((candidate) => candidate !== mapping && overlaps(candidate));
    if (other !== undefined)
      throw new AppError('CONFLICT', {
        message: `${formatSelector(mapping)} on host ${node} cannot be separated from ${formatSelector(other)} of device ${other.device}`,
        hint: 'Each USB device and each IOMMU group can have one mapping. To map all functions of a PCI card, omit the function from its address, as in 0000:01:00.',
      });
  }
};

/** Names the data on the disks of new mappings. A VM's start cannot ask, because its guest has filled those disks. */
export const listExposedData = (added: readonly Mapping[], host: HostDevices): Consequence[] =>
  added.flatMap((mapping) =>
    findHardware(mapping, host)
      .filter(({ contents }) => contents !== undefined)
      .map(({ address, contents }) => ({
        type: 'disk-data-exposed',
        subject: `${mapping.node}/${address}`,
        message: `${address} on host ${mapping.node} has disks with data, which a VM with device ${mapping.device} can read and overwrite: ${contents}.`,
      })),
  );

/** Returns the facts of `HOST_DEVICE_MISSING`. `hardware` has only the hosts whose hardware is known. */
export const findMissingDevices = (
  definitions: DeviceDefinitions,
  hardware: ReadonlyMap<string, readonly DeviceIdentity[]>,
): PublishedFacts['HOST_DEVICE_MISSING'] =>
  [...hardware].flatMap(([host, devices]) =>
    listMappings(definitions, host).flatMap((mapping) => {
      const match = matchSelector(mapping, devices);
      return 'mismatch' in match ? [{ host, device: mapping.device, reason: match.mismatch }] : [];
    }),
  );
