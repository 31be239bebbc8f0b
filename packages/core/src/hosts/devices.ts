/** The host service's operations on PCI and USB devices, and the rules that match a selector to those devices. */
import * as z from 'zod';
import {
  type DeviceSelector,
  DeviceSelectorSchema,
  formatSelector,
  MAX_VM_DEVICES,
  PassthroughTypeSchema,
  VmDeviceSchema,
} from '../vms/passthrough';
import { FullNameSchema, VmIdSchema } from '../vms/vm';
import { HostTextSchema, hostCall } from './call';

export const MAX_HOST_DEVICES = 1_024;
/** The lowest user ID that a VM's process can have, which is that of `nobody`. */
const MIN_VM_UID = 65_534;

/** One PCI function or USB device. `address` is the PCI address or the USB port. */
export const DeviceIdentitySchema = z.object({
  type: PassthroughTypeSchema,
  address: z.string().max(40),
  id: z.string().max(9),
  serial: z.string().max(128).optional(),
  /** Set if this may not be the hardware that its mapping had. It is a sentence without its subject. */
  mismatch: HostTextSchema.optional(),
});
export type DeviceIdentity = z.infer<typeof DeviceIdentitySchema>;

const HostDeviceSchema = DeviceIdentitySchema.extend({
  description: HostTextSchema,
  driver: HostTextSchema.nullable(),
  /** For a USB device, the group of its controller. Null without an IOMMU. */
  iommuGroup: z.number().int().nullable(),
  /** Why the device cannot be passed through, as a sentence without its subject, such as "is a USB hub". */
  problem: HostTextSchema.nullable(),
  /** What the device's disks contain, such as `LVM2_member on /dev/sdb`. Absent if they are empty. */
  contents: HostTextSchema.optional(),
  /** The VM that has the device or its IOMMU group now. */
  vm: HostTextSchema.nullable(),
});
export type HostDevice = z.infer<typeof HostDeviceSchema>;

export const HostDevicesSchema = z.object({
  /** Why the host cannot pass through any PCI device, as full sentences, or null. */
  pciProblem: HostTextSchema.nullable(),
  devices: z.array(HostDeviceSchema).max(MAX_HOST_DEVICES),
});
export type HostDevices = z.infer<typeof HostDevicesSchema>;

const DeviceClaimSchema = z.object({
  /** The PCI addresses of the functions that the guest gets. Empty for a USB device. */
  functions: z.array(z.string().max(40)).max(8),
  /** The files in /dev that QEMU opens: one for each IOMMU group, or the USB device's file. */
  files: z.array(HostTextSchema).min(1).max(8),
});
export type DeviceClaim = z.infer<typeof DeviceClaimSchema>;

const DeviceReservationSchema = z.strictObject({
  device: VmDeviceSchema.shape.name,
  /** Absent if no readable VM record has the hardware. */
  vm: FullNameSchema.optional(),
  selector: DeviceSelectorSchema,
});
export type DeviceReservation = z.infer<typeof DeviceReservationSchema>;

/**
 * The field of each call that lists or erases disks: the hardware of the host's VMs and mappings. The replica's
 * client fills it in (`withReservations`), and the host treats the disks of that hardware as in use.
 */
export const RESERVED_FIELD = { reserved: z.array(DeviceReservationSchema).max(MAX_HOST_DEVICES).default([]) };

export const deviceCalls = {
  listDevices: hostCall(z.strictObject({}), HostDevicesSchema, 60_000),
  /**
   * Records the disks of new mappings, and forgets removed mappings. Throws `RECORD_UNREADABLE`. `reserved` has no
   * default, because an empty list would forget all disks.
   */
  recordDeviceDisks: hostCall(z.strictObject({ reserved: RESERVED_FIELD.reserved.unwrap() }), z.object({})),
  /**
   * Checks a device and takes it from the host for one slot of a VM. Throws `DEVICE_MISSING`, `DEVICE_UNUSABLE`, or
   * `IN_USE` if another VM has it. `uid` is the user of the VM's process, or null if that is root.
   */
  claimDevice: hostCall(
    z.strictObject({
      vm: z.strictObject({ id: VmIdSchema, name: FullNameSchema, uid: z.number().int().min(MIN_VM_UID).nullable() }),
      slot: z.number().int().min(0).lt(MAX_VM_DEVICES),
      selector: DeviceSelectorSchema,
    }),
    DeviceClaimSchema,
    120_000,
  ),
  /** Returns all devices of a VM to the host. Throws `IN_USE` while a process has one of them open. */
  releaseDevices: hostCall(z.strictObject({ vmId: VmIdSchema }), z.object({}), 60_000),
};

/**
 * Finds the hardware that a selector means: one device, or all functions of a PCI slot in order. The ID of a slot is
 * that of its first function.
 *
 * @returns The devices, or a clause that says why there is no unique match.
 */
export const matchSelector = <Device extends DeviceIdentity>(
  selector: DeviceSelector,
  devices: readonly Device[],
): { readonly found: readonly [Device, ...Device[]] } | { readonly mismatch: string } => {
  const { type, address, id, serial } = selector;
  const hasIdentity = (device: Device) => device.id === id && (serial === undefined || device.serial === serial);
  const isSelected = (device: Device): boolean => {
    if (address === undefined) return type === 'usb' && hasIdentity(device);
    return device.address === address || (type === 'pci' && device.address.startsWith(`${address}.`));
  };
  const [first, ...others] = devices.filter((device) => device.type === type && isSelected(device));
  const expected = `${type.toUpperCase()} device at ${formatSelector(selector)}`;
  if (first === undefined) return { mismatch: `there is no ${expected}` };
  if (!hasIdentity(first)) return { mismatch: `the ${expected} was replaced by ${formatSelector(first)}` };
  // A mismatch concerns the mapping that has this address, and not a mapping that finds the device at any port.
  if (first.mismatch !== undefined && address !== undefined) return { mismatch: `the ${expected} ${first.mismatch}` };
  if (type === 'usb' && others.length > 0)
    return { mismatch: `${others.length + 1} USB devices have the ID ${id}, so a port or a serial number is required` };
  return { found: [first, ...others] };
};

/** Returns true if two VMs cannot have these devices at the same time. */
export const areInseparable = (a: HostDevice, b: HostDevice): boolean =>
  a.type === 'usb' && b.type === 'usb'
    ? a.address === b.address
    : a.iommuGroup !== null && a.iommuGroup === b.iommuGroup;
