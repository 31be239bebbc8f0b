/** Reads the host's PCI and USB devices from sysfs. See the kernel's ABI notes sysfs-bus-pci and sysfs-bus-usb. */
import { readdir, readFile, readlink, realpath } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { HostDevice } from '@quorate/core/hosts/devices';
import { compareNatural } from '@quorate/core/text/natural-order';
import { PCI_ADDRESS, USB_PORT } from '@quorate/core/vms/passthrough';

export type SysfsDevice = Omit<HostDevice, 'problem' | 'vm'> & {
  /** The device's directory, without links. Everything that is connected to the device is below it. */
  readonly path: string;
  /** The class in hexadecimal: six digits for PCI, and two for USB. */
  readonly classCode: string;
  /** The file in /dev that QEMU opens, or null for a PCI device without an IOMMU group. */
  readonly file: string | null;
};

const MAX_DESCRIPTION_LENGTH = 160;
const MAX_SERIAL_LENGTH = 128;
/** The base classes of the PCI Code and ID Assignment Specification, for hosts without udev's hardware database. */
const PCI_CLASSES: Readonly<Record<string, string>> = {
  '01': 'Storage controller',
  '02': 'Network controller',
  '03': 'Display controller',
  '04': 'Multimedia controller',
  '06': 'Bridge',
  '0c': 'Serial bus controller',
  '12': 'Accelerator',
};

/** A device can disappear during a read, so these functions return an empty result instead of failing. */
export const readText = async (...path: string[]): Promise<string> =>
  (await readFile(join(...path), 'utf8').catch(() => '')).trim();
export const listNames = (...path: string[]): Promise<string[]> => readdir(join(...path)).catch(() => []);
export const readLinkName = (...path: string[]): Promise<string | null> =>
  readlink(join(...path)).then(
    (target) => basename(target),
    () => null,
  );

/** Lists a directory of links, such as /sys/class/net, with the real path of each entry. */
export const listLinked = async (root: string, directory: string): Promise<{ name: string; path: string }[]> => {
  const entries = [];
  for (const name of (await listNames(root, directory)).sort(compareNatural)) {
    const path = await realpath(join(root, directory, name)).catch(() => null);
    if (path !== null) entries.push({ name, path });
  }
  return entries;
};

/** Lists the whole disks, each with its directory in sysfs and its file in /dev. */
export const listSysfsDisks = async (root: string): Promise<{ path: string; file: string }[]> =>
  (await listLinked(root, 'sys/block'))
    // With NVMe multipath, only the hidden disk nvme0c1n1 is below the controller. The host uses it as nvme0n1.
    .map(({ name, path }) => ({ path, file: `/dev/${name.replace(/^(nvme\d+)c\d+/, '$1')}` }));

export const isWithin = (path: string, directory: string): boolean => `${path}/`.startsWith(`${directory}/`);

/** Lists the PCI functions and then the USB devices, each by address. `root` is "/" except in tests. */
export const readSysfsDevices = async (root: string): Promise<SysfsDevice[]> => {
  const pci: SysfsDevice[] = [];
  for (const { name, path } of await listLinked(root, 'sys/bus/pci/devices'))
    if (PCI_ADDRESS.test(name)) pci.push(await readPciDevice(root, name, path));
  pci.sort((a, b) => (a.address < b.address ? -1 : 1));
  const usb: SysfsDevice[] = [];
  for (const { name, path } of await listLinked(root, 'sys/bus/usb/devices')) {
    if (!USB_PORT.test(name)) continue;
    const controller = pci.findLast((device) => isWithin(path, device.path));
    usb.push({ ...(await readUsbDevice(name, path)), iommuGroup: controller?.iommuGroup ?? null });
  }
  return [...pci, ...usb];
};

const toDescription = (parts: readonly (string | undefined)[]): string =>
  parts.filter(Boolean).join(' ').slice(0, MAX_DESCRIPTION_LENGTH);

const readPciDevice = async (root: string, address: string, path: string): Promise<SysfsDevice> => {
  const readHex = async (name: string) => (await readText(path, name)).replace('0x', '');
  const classCode = await readHex('class');
  const group = await readLinkName(path, 'iommu_group');
  const udev = await readText(root, 'run/udev/data', `+pci:${address}`);
  const findName = (field: string) => new RegExp(`^E:ID_${field}_FROM_DATABASE=(.*)$`, 'm').exec(udev)?.[1];
  const model = findName('MODEL') ?? PCI_CLASSES[classCode.slice(0, 2)] ?? 'PCI device';
  return {
    type: 'pci',
    address,
    id: `${await readHex('vendor')}:${await readHex('device')}`,
    description: toDescription([findName('VENDOR'), model]),
    driver: await readLinkName(path, 'driver'),
    iommuGroup: group === null ? null : Number(group),
    path,
    classCode,
    file: group === null ? null : `/dev/vfio/${group}`,
  };
};

/** Lists the directories of a USB device's interfaces, to which the drivers are bound. */
export const listUsbInterfaces = async (path: string): Promise<string[]> =>
  (await listNames(path)).filter((name) => name.startsWith(`${basename(path)}:`)).map((name) => join(path, name));

const readUsbDevice = async (address: string, path: string): Promise<Omit<SysfsDevice, 'iommuGroup'>> => {
  const readNumber = async (name: string) => (await readText(path, name)).padStart(3, '0');
  const serial = (await readText(path, 'serial')).slice(0, MAX_SERIAL_LENGTH);
  const drivers = await Promise.all((await listUsbInterfaces(path)).map((entry) => readLinkName(entry, 'driver')));
  return {
    type: 'usb',
    address,
    id: `${await readText(path, 'idVendor')}:${await readText(path, 'idProduct')}`,
    ...(serial !== '' && { serial }),
    description: toDescription([await readText(path, 'manufacturer'), await readText(path, 'product')]) || 'USB device',
    driver: drivers.find((driver) => driver !== null) ?? null,
    path,
    classCode: await readText(path, 'bDeviceClass'),
    file: `/dev/bus/usb/${await readNumber('busnum')}/${await readNumber('devnum')}`,
  };
};
