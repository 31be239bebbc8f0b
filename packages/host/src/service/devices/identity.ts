/** Reads what distinguishes identical hardware without its disks: where it is plugged in, and its serial number. */
import { open } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { PCI_ADDRESS, USB_PORT } from '@quorate/core/vms/passthrough';
import { isWithin, readText, type SysfsDevice } from './sysfs';

/** These values are in the kernel's pci_regs.h: PCI_CFG_SPACE_SIZE, PCI_CFG_SPACE_EXP_SIZE and PCI_EXT_CAP_ID_DSN. */
const FIRST_EXTENDED_CAPABILITY = 256;
const CONFIG_SPACE_BYTES = 4_096;
const DEVICE_SERIAL_NUMBER = 3;
/** A capability has at least eight bytes, so a longer list contains a loop. */
const MAX_CAPABILITIES = (CONFIG_SPACE_BYTES - FIRST_EXTENDED_CAPABILITY) / 8;

/** Describes one directory on the way to a device, without the bus numbers that firmware and kernel assign at boot. */
const describeStep = async (path: string): Promise<string> => {
  const name = basename(path);
  // Firmware can renumber the root ports too, but many chipsets give each of them its own device ID.
  if (PCI_ADDRESS.test(name)) return `${name.split(':').at(-1)}=${await readText(path, 'device')}`;
  if (USB_PORT.test(name)) return name.replace(/^\d+-/, '');
  // A USB 3 controller has two root hubs, which number their ports separately and differ in their product ID.
  if (/^usb\d+$/.test(name)) return `usb=${await readText(path, 'idProduct')}`;
  if (/^pci[0-9a-f]+:/.test(name)) return (await readText(path, 'firmware_node/path')) || name;
  return name.replace(/\.\d+\.auto$/, '');
};

/**
 * Returns the chain of bridges and ports that leads to a device, as text that is only compared. Unlike an address, the
 * location stays the same when other hardware is added or removed. UEFI device paths use the same method.
 */
export const readLocation = async (root: string, { path }: SysfsDevice): Promise<string> => {
  const top = join(root, 'sys/devices');
  const steps: string[] = [];
  for (let step = path; step !== top && isWithin(step, top); step = dirname(step))
    steps.unshift(await describeStep(step));
  return steps.join('/');
};

/** Only the headers of the capabilities are read, because the manual of lspci warns that other reads crash some devices. */
const readPciSerial = async (path: string): Promise<string | undefined> => {
  const file = await open(join(path, 'config'));
  const read = async (position: number, length: number) =>
    (await file.read(Buffer.alloc(length), 0, length, position)).buffer;
  try {
    let offset = FIRST_EXTENDED_CAPABILITY;
    for (let count = 0; count < MAX_CAPABILITIES && offset >= FIRST_EXTENDED_CAPABILITY; count++) {
      const header = (await read(offset, 4)).readUInt32LE();
      // A device that does not respond returns all ones.
      if (header === 0xffff_ffff) return undefined;
      if ((header & 0xffff) === DEVICE_SERIAL_NUMBER) {
        const serial = (await read(offset + 4, 8)).reverse().toString('hex');
        return /^(0+|f+)$/.test(serial) ? undefined : serial;
      }
      offset = (header >>> 20) & 0xffc;
    }
    return undefined;
  } finally {
    await file.close();
  }
};

/**
 * Returns the serial number of a USB device, or the Device Serial Number of a PCI Express function. Only root can read
 * the latter, with any driver. Returns undefined if the device has none or cannot be read.
 */
export const readSerial = async ({ type, path, serial }: SysfsDevice): Promise<string | undefined> =>
  type === 'usb' ? serial : readPciSerial(path).catch(() => undefined);
