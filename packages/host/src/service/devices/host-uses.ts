/** Decides whether the host itself needs a device. The list and every start of a VM use the same rules. */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Kernel } from './kernel';
import { isWithin, listLinked, listNames, listSysfsDisks, readLinkName, readText, type SysfsDevice } from './sysfs';

/** The host needs the sysfs directory `path`, and therefore every device above it. `reason` has no subject. */
type Use = { readonly path: string; readonly reason: string };
/** `includes` limits the expensive checks to the devices in question. */
type Scope = { readonly kernel: Kernel; readonly includes: (path: string) => boolean };

const MAX_PROBLEM_LENGTH = 256;
const IFF_UP = 1;
/** The item "Usage Page (Power Device)", with which the HID report descriptor of a UPS starts. */
const HID_POWER_DEVICE = Buffer.from([0x05, 0x84]);
/** Memory controllers, bridges, interrupt and DMA controllers, timers, clocks, IOMMUs, CPUs and SMBus controllers. */
const SYSTEM_CLASS = /^(05|06|080[0-36]|0b|0c05)/;
const USB_HUB_CLASS = '09';
/** Some drivers do not link their watchdog to its PCI device in sysfs. Seen with i6300esb on Linux 6.12. */
const WATCHDOG_DRIVER = /wdt|watchdog|^i6300esb/i;
const ESSENTIAL_CLASSES = {
  watchdog: "is the host's watchdog",
  mtd: "holds the host's firmware",
  tpm: "is the host's TPM",
};

/** Returns the functions that must leave the host together with `device`. A bridge that VFIO tolerates stays. */
export const listGroupMembers = (device: SysfsDevice, all: readonly SysfsDevice[]): SysfsDevice[] => {
  if (device.type === 'usb' || device.iommuGroup === null) return [device];
  const isTolerated = ({ classCode, driver }: SysfsDevice) =>
    classCode.startsWith('0604') || (classCode.startsWith('06') && driver === null);
  const others = all.filter(
    (other) => other !== device && other.type === 'pci' && other.iommuGroup === device.iommuGroup,
  );
  return [device, ...others.filter((other) => !isTolerated(other))];
};

/**
 * Inspects the host, and returns a function that says why one of `devices` cannot be passed through.
 *
 * @param heldFiles - The files in /dev that VMs have claimed. A VM's process is not a use by the host.
 * @returns A function whose result is a sentence without its subject, or null for an available device.
 * @throws AppError `HOST_COMMAND_FAILED` if the use of a disk cannot be determined.
 */
export const inspectHostUses = async (
  kernel: Kernel,
  { devices, all, heldFiles }: Record<'devices' | 'all', readonly SysfsDevice[]> & { heldFiles: readonly string[] },
): Promise<(device: SysfsDevice) => string | null> => {
  const members = devices.flatMap((device) => listGroupMembers(device, all));
  const scope = { kernel, includes: (path: string) => members.some((member) => isWithin(path, member.path)) };
  const openFiles = new Map([...(await kernel.findOpenFiles())].filter(([file]) => !heldFiles.includes(file)));
  const uses = [
    ...(await findEssentialUses(scope)),
    ...(await findDiskUses(scope)),
    ...(await findNetworkUses(scope)),
    ...(await findPciUses(members, openFiles)),
    ...(await findOpenUses(scope, openFiles)),
  ];
  const findOwnProblem = ({ type, classCode, path }: SysfsDevice): string | undefined => {
    if (type === 'pci' && SYSTEM_CLASS.test(classCode)) return 'is part of the chipset';
    if (type === 'usb' && classCode === USB_HUB_CLASS) return 'is a USB hub';
    return uses.find((use) => isWithin(use.path, path))?.reason;
  };
  const findProblem = (device: SysfsDevice): string | null => {
    for (const member of listGroupMembers(device, all)) {
      const problem = findOwnProblem(member);
      if (problem === undefined) continue;
      if (member === device) return problem;
      return `shares IOMMU group ${device.iommuGroup} with ${member.address}, which ${problem}`;
    }
    return device.file === null ? 'is not in an IOMMU group' : null;
  };
  return (device) => findProblem(device)?.slice(0, MAX_PROBLEM_LENGTH) ?? null;
};

const findEssentialUses = async ({ kernel: { root } }: Scope): Promise<Use[]> => {
  const uses: Use[] = [];
  for (const [name, reason] of Object.entries(ESSENTIAL_CLASSES))
    for (const { path } of await listLinked(root, `sys/class/${name}`)) uses.push({ path, reason });
  // The UPS daemon does not have the device open at all times, for example right after a boot.
  for (const { path } of await listLinked(root, 'sys/bus/hid/devices')) {
    const descriptor = await readFile(join(path, 'report_descriptor')).catch(() => Buffer.alloc(0));
    if (descriptor.subarray(0, HID_POWER_DEVICE.length).equals(HID_POWER_DEVICE))
      uses.push({ path, reason: "connects the host's UPS" });
  }
  return uses;
};

const findDiskUses = async ({ kernel, includes }: Scope): Promise<Use[]> => {
  const disks = (await listSysfsDisks(kernel.root)).filter(({ path }) => includes(path));
  if (disks.length === 0) return [];
  const uses = await kernel.findDiskUses([...new Set(disks.map(({ file }) => file))]);
  return disks.flatMap(({ path, file }) =>
    uses.has(file) ? [{ path, reason: `has the disk ${file}, which ${uses.get(file)}` }] : [],
  );
};

const findNetworkUses = async ({ kernel, includes }: Scope): Promise<Use[]> => {
  const interfaces = (await listLinked(kernel.root, 'sys/class/net')).filter(({ path }) => includes(path));
  const links = interfaces.length === 0 ? [] : await kernel.listLinks();
  const findUse = async (name: string, path: string): Promise<string | null> => {
    const master = await readLinkName(path, 'master');
    if (master !== null) return `is a port of ${master}`;
    const [address] = links.find((link) => link.name === name)?.addresses ?? [];
    if (address !== undefined) return `has the address ${address}`;
    const upper = (await listNames(path)).find((entry) => entry.startsWith('upper_'));
    if (upper !== undefined) return `carries ${upper.replace('upper_', '')}`;
    // An enabled interface may be waiting for its link or for DHCP.
    return Number(await readText(path, 'flags')) & IFF_UP ? 'is enabled' : null;
  };
  const uses: Use[] = [];
  for (const { name, path } of interfaces) {
    const use = await findUse(name, path);
    if (use !== null) uses.push({ path, reason: `has the network interface ${name}, which ${use}` });
  }
  return uses;
};

const findPciUses = async (devices: readonly SysfsDevice[], openFiles: ReadonlyMap<string, string>): Promise<Use[]> => {
  const findReason = async ({ path, driver, file }: SysfsDevice): Promise<string | undefined> => {
    if (WATCHDOG_DRIVER.test(driver ?? '')) return ESSENTIAL_CLASSES.watchdog;
    if ((await readText(path, 'boot_vga')) === '1') return "is the host's boot display";
    if (Number(await readText(path, 'sriov_numvfs')) > 0) return 'provides SR-IOV virtual functions';
    // sysfs hides the interfaces of other namespaces, but not their directory.
    if (existsSync(join(path, 'net')) && (await listNames(path, 'net')).length === 0)
      return 'has a network interface in another network namespace';
    // The files of this driver have no entry in sysfs.
    if (driver === 'nvidia') return [...openFiles].find(([open]) => open.startsWith('/dev/nvidia'))?.[1];
    return openFiles.get(file ?? '');
  };
  const uses: Use[] = [];
  for (const device of new Set(devices)) {
    const reason = device.type === 'pci' ? await findReason(device) : undefined;
    if (reason !== undefined) uses.push({ path: device.path, reason });
  }
  return uses;
};

/** Finds character devices that a program has open, such as a serial port, a tape drive or a GPU. */
const findOpenUses = async ({ kernel, includes }: Scope, openFiles: ReadonlyMap<string, string>): Promise<Use[]> => {
  const uses: Use[] = [];
  for (const { path } of await listLinked(kernel.root, 'sys/dev/char')) {
    if (!includes(path)) continue;
    const file = `/dev/${/^DEVNAME=(.*)$/m.exec(await readText(path, 'uevent'))?.[1]}`;
    // systemd-logind opens every keyboard, to watch for its power key.
    if (openFiles.has(file) && !file.startsWith('/dev/input/'))
      uses.push({ path, reason: `has the file ${file}, which ${openFiles.get(file)}` });
  }
  return uses;
};
