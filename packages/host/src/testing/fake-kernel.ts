/** A sysfs tree in a temporary directory, with a simulation of how the kernel binds drivers. It changes no real device. */
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import type { Kernel } from '../service/devices/kernel';

type Files = Readonly<Record<string, string | Buffer>>;
type PciOptions = {
  readonly id?: string;
  readonly classCode?: string;
  readonly group?: number;
  readonly driver?: string;
  /** The directory of the bridge above the device. */
  readonly parent?: string;
};
type UsbOptions = { readonly id?: string; readonly number: number; readonly files?: Files };

/** Creates an empty host. The `add…` functions return the new sysfs directory. */
export const createFakeKernel = () => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-sysfs-')));
  const nativeDrivers = new Map<string, string>();
  const openFiles = new Map<string, string>();
  const diskUses = new Map<string, string>();
  const diskContents = new Map<string, string[]>();
  /** The disks that have an active logical volume or array. */
  const activeDisks = new Set<string>();
  const links: { name: string; addresses: string[] }[] = [];
  /** The addresses that `vfio-pci` does not accept. */
  const rejected = new Set<string>();

  const link = (path: string, target: string): void => {
    mkdirSync(dirname(path), { recursive: true });
    rmSync(path, { force: true });
    symlinkSync(target, path);
  };
  const writeFiles = (path: string, files: Files): string => {
    mkdirSync(path, { recursive: true });
    for (const [name, content] of Object.entries(files)) writeFileSync(join(path, name), content);
    return path;
  };
  /** Adds a directory below `parent`, and links it in a directory such as `class/net`. */
  const add = (parent: string, entry: string, files: Files = {}): string => {
    const path = writeFiles(join(parent, basename(entry)), files);
    link(join(root, 'sys', entry), path);
    return path;
  };
  const bind = (path: string, driver: string) => link(join(path, 'driver'), join(root, 'sys/drivers', driver));
  const probe = (bus: string, name: string): void => {
    const path = realpathSync(join(root, 'sys/bus', bus, 'devices', name));
    const overrideFile = join(path, 'driver_override');
    const override = existsSync(overrideFile) ? readFileSync(overrideFile, 'utf8').trim() : '';
    const driver = override || nativeDrivers.get(name);
    if (driver !== undefined && !(override !== '' && rejected.has(name))) bind(path, driver);
  };

  const kernel: Kernel = {
    root,
    write: async (path, text) => {
      if (path.endsWith('/driver/unbind')) rmSync(dirname(path));
      else if (path.endsWith('/drivers_probe')) probe(basename(dirname(path)), text);
      else writeFileSync(path, text);
    },
    loadVfio: async () => undefined,
    findOpenFiles: async () => openFiles,
    findDiskUses: async (paths) => new Map([...diskUses].filter(([path]) => paths.includes(path))),
    readDiskContents: async () => diskContents,
    deactivateDisks: async (paths) => {
      for (const path of paths) activeDisks.delete(path);
    },
    listLinks: async () => links,
  };
  return {
    ...{ kernel, openFiles, diskUses, diskContents, activeDisks, links, rejected, add, link, writeFiles },
    addPci: (address: string, options: PciOptions = {}): string => {
      const { id = '1b36:0010', classCode = '010802', group, driver } = options;
      const { parent = join(root, 'sys/devices/pci0000:00') } = options;
      const [vendor, device] = id.split(':');
      const files = { vendor: `0x${vendor}\n`, device: `0x${device}\n`, class: `0x${classCode}\n` };
      const path = add(parent, `bus/pci/devices/${address}`, files);
      if (group !== undefined) link(join(path, 'iommu_group'), join(root, `sys/kernel/iommu_groups/${group}`));
      if (driver !== undefined) nativeDrivers.set(address, driver);
      probe('pci', address);
      return path;
    },
    /** Plugs in a device. The kernel gives a device a new `number` each time. */
    addUsb: (controller: string, port: string, { id = '46f4:0001', number, files }: UsbOptions): string => {
      const [idVendor = '', idProduct = ''] = id.split(':');
      const [busnum = ''] = port.split('-');
      const attributes = { idVendor, idProduct, busnum, devnum: `${number}`, bDeviceClass: '00', ...files };
      const path = add(join(controller, `usb${busnum}`), `bus/usb/devices/${port}`, attributes);
      add(path, `bus/usb/devices/${port}:1.0`);
      nativeDrivers.set(`${port}:1.0`, 'usb-storage');
      probe('usb', `${port}:1.0`);
      writeFiles(join(root, 'dev/bus/usb', busnum.padStart(3, '0')), { [`${number}`.padStart(3, '0')]: '' });
      return path;
    },
    close: () => rmSync(root, { recursive: true, force: true }),
  };
};
export type FakeKernel = ReturnType<typeof createFakeKernel>;
