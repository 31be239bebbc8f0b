/** The schemas that identify a host's PCI or USB device, and a device that is passed through to a VM. */
import * as z from 'zod';

/** Each PCI device takes one spare root port of the VM. All USB devices share one more port. */
export const MAX_VM_DEVICES_PER_TYPE = 4;
export const MAX_VM_DEVICES = 2 * MAX_VM_DEVICES_PER_TYPE;

export const PassthroughTypeSchema = z.enum(['pci', 'usb']);
export type PassthroughType = z.infer<typeof PassthroughTypeSchema>;

export const PCI_ADDRESS = /^[0-9a-f]{4}:[0-9a-f]{2}:[01][0-9a-f](\.[0-7])?$/;
export const USB_PORT = /^\d{1,3}-\d{1,3}(\.\d{1,3}){0,6}$/;
export const HARDWARE_ID = /^[0-9a-f]{4}:[0-9a-f]{4}$/;

export const DEVICE_SELECTOR_FIELDS = {
  id: z
    .string()
    .regex(HARDWARE_ID, 'must be a vendor and a device ID in lowercase hexadecimal, such as 10de:2204')
    .describe('Vendor and device ID, such as `10de:2204`. A VM does not start if the hardware has another ID.'),
  address: z
    .string()
    .regex(
      new RegExp(`${PCI_ADDRESS.source}|${USB_PORT.source}`),
      'must be a PCI address such as 0000:01:00.0, or a USB port such as 1-2.3',
    )
    .optional()
    .describe(
      'PCI address such as `0000:01:00.0`, or `0000:01:00` for all functions. For USB, a port such as `1-2.3`, or omitted for any port.',
    ),
  serial: z.string().min(1).max(128).optional().describe('Serial number that a USB device must have.'),
};

/** Selects hardware on one host. A PCI device always has an address. */
export const DeviceSelectorSchema = z.object({ type: PassthroughTypeSchema, ...DEVICE_SELECTOR_FIELDS });
export type DeviceSelector = z.infer<typeof DeviceSelectorSchema>;

/** A named device of a VM, with the hardware that the VM has reserved on its node. */
export const VmDeviceSchema = DeviceSelectorSchema.extend({
  name: z.string().regex(/^[a-z0-9-]{1,40}$/),
  /** The firmware tries this device before those of the boot order. */
  boot: z.literal(true).optional(),
});
export type VmDevice = z.infer<typeof VmDeviceSchema>;

/** Returns true if a VM has a device of this type. */
export const hasPassthrough = (
  vm: { readonly devices?: readonly VmDevice[] | undefined },
  type: PassthroughType,
): boolean => vm.devices?.some((device) => device.type === type) ?? false;

/** Describes hardware for users, such as "0000:01:00.0 (10de:2204)". Equal selectors have equal descriptions. */
export const formatSelector = ({ id, address, serial }: Omit<DeviceSelector, 'type'>): string => {
  const identity = serial === undefined ? id : `${id}, serial number ${serial}`;
  return `${address ?? 'any port'} (${identity})`;
};

/** Returns "the device gpu" or "the devices gpu, stick", or null if there are none. */
export const nameDevices = (devices: readonly { readonly name: string }[] = []): string | null => {
  const names = [...new Set(devices.map(({ name }) => name))];
  return names.length === 0 ? null : `the ${names.length === 1 ? 'device' : 'devices'} ${names.join(', ')}`;
};
