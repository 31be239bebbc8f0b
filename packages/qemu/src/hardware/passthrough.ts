/**
 * The PCI and USB devices of the host that a VM gets. They use the last spare root ports, so the command line of a VM
 * without such devices does not change.
 */
import type { VmDevice } from '@quorate/core/vms/passthrough';
import { deviceOption, type Properties } from './options';

/** A device with what the host service has claimed for it: the PCI functions, or the file of the USB device. */
type ClaimedDevice = Pick<VmDevice, 'type' | 'boot'> & Readonly<Record<'functions' | 'files', readonly string[]>>;

/** The USB controller has this port. The PCI devices have the ports before it, in descending order. */
const LAST_SPARE_PORT = 6;
const USB_CONTROLLER = 'host-usb';

/** `slot` is the position in the VM's list of devices. */
export const hostUsbDeviceId = (slot: number): string => `host-usb${slot}`;

/** The indexes of the boot order start at 100. */
const getBootIndex = ({ boot }: Pick<VmDevice, 'boot'>, slot: number) => (boot ? slot + 1 : undefined);

/** Returns the properties of a USB device for `-device` or `device_add`. `devices` are all devices of the VM. */
export const buildHostUsbDevice = (
  devices: readonly Pick<VmDevice, 'type' | 'boot'>[],
  { slot, file }: { readonly slot: number; readonly file: string | undefined },
): Properties => ({
  driver: 'usb-host',
  id: hostUsbDeviceId(slot),
  bus: `${USB_CONTROLLER}.0`,
  port: String(devices.slice(0, slot + 1).filter(({ type }) => type === 'usb').length),
  hostdevice: file,
  bootindex: getBootIndex(devices[slot] ?? {}, slot),
});

/** Returns the QEMU arguments for a VM's devices. The functions of one card appear in one slot of the guest. */
export const buildPassthroughArguments = (devices: readonly ClaimedDevice[]): string[] => {
  const pci = devices.filter(({ type }) => type === 'pci');
  const controller = { driver: 'qemu-xhci', id: USB_CONTROLLER, bus: `spare-port${LAST_SPARE_PORT}`, addr: '0' };
  const build = (device: ClaimedDevice, slot: number): Properties[] => {
    if (device.type === 'usb') return [buildHostUsbDevice(devices, { slot, file: device.files[0] })];
    return device.functions.map((host, index) => ({
      driver: 'vfio-pci',
      id: `host-pci${slot}-${index}`,
      host,
      bus: `spare-port${LAST_SPARE_PORT - 1 - pci.indexOf(device)}`,
      addr: `0.${index}`,
      ...(index === 0 && { multifunction: device.functions.length > 1, bootindex: getBootIndex(device, slot) }),
    }));
  };
  return [...(pci.length < devices.length ? [controller] : []), ...devices.flatMap(build)].flatMap(deviceOption);
};
