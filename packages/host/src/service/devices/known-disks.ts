/** Distinguishes identical hardware by the disks, serial number and location that each mapping had. See DESIGN.md. */
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { matchSelector } from '@quorate/core/hosts/devices';
import { isSameHardware } from '@quorate/core/placement/device-assignment';
import { type DeviceSelector, DeviceSelectorSchema, formatSelector } from '@quorate/core/vms/passthrough';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';
import { VFIO_DRIVER } from './claims';
import { readLocation, readSerial } from './identity';
import { isWithin, listSysfsDisks, listUsbInterfaces, readSysfsDevices, readText, type SysfsDevice } from './sysfs';

const EntrySchema = z.object({
  selector: DeviceSelectorSchema,
  /** The identities of the disks that identify the hardware. */
  disks: z.array(z.string()),
  /** The identities of all disks that the mapping has had. */
  history: z.array(z.string()),
  /** See `readLocation`. It is absent for a mapping without an address, and until the hardware has been seen. */
  location: z.string().optional(),
  /** See `readSerial`. It is absent if identical hardware had the same number. */
  serial: z.string().optional(),
  /** True if the host had no identical hardware. */
  isUnique: z.boolean().optional(),
});
type Entry = z.infer<typeof EntrySchema>;
// @stored host/devices/known-disks.json
export const FileSchema = z.object({ v: z.literal(1), mappings: z.array(EntrySchema) });

type Disk = { readonly path: string; readonly identity: string; readonly isUsb: boolean };
type Identity = Pick<Entry, 'location' | 'serial'>;
type Hardware = {
  readonly all: readonly SysfsDevice[];
  readonly disks: readonly Disk[];
  /** This map has only the devices whose vendor and device ID a mapping names. */
  readonly identities: ReadonlyMap<SysfsDevice, Identity>;
};
/** `root` is "/" except in tests. */
type Directories = { readonly stateDir: string; readonly root?: string };

const MAX_DISKS_PER_MAPPING = 1_024;
const USB_MASS_STORAGE = '08';
/** The host cannot see the disks of hardware that has one of these drivers. */
const GUEST_DRIVERS: readonly (string | null)[] = [VFIO_DRIVER, 'usbfs'];
/** NVMe and SCSI disks have different attributes. Some NVMe models report the same `wwid` for all of their drives. */
const IDENTITY_FILES = ['wwid', 'device/wwid', 'device/serial'];

/** A USB disk has the serial number of its USB device, which the kernel knows seconds before it finds the disk. */
const readHardware = async (root: string, entries: readonly Entry[] = []): Promise<Hardware> => {
  const all = await readSysfsDevices(root);
  const blockDisks = await listSysfsDisks(root);
  const disks: Disk[] = [];
  for (const { type, path, id, serial } of all) {
    if (type !== 'usb' || serial === undefined) continue;
    const classes = await Promise.all(
      (await listUsbInterfaces(path)).map((entry) => readText(entry, 'bInterfaceClass')),
    );
    if (classes.includes(USB_MASS_STORAGE)) disks.push({ path, identity: `${id} ${serial}`, isUsb: true });
  }
  for (const { path } of blockDisks) {
    // With NVMe multipath, sysfs lists each disk a second time, outside the directory of its controller.
    const parent = all.findLast((device) => isWithin(path, device.path));
    if (parent === undefined || disks.some((disk) => isWithin(path, disk.path))) continue;
    const identity = (await Promise.all(IDENTITY_FILES.map((name) => readText(path, name)))).filter(Boolean).join(' ');
    if (identity !== '') disks.push({ path, identity, isUsb: parent.type === 'usb' });
  }
  const identities = new Map<SysfsDevice, Identity>();
  for (const device of all.filter(({ id }) => entries.some(({ selector }) => selector.id === id)))
    identities.set(device, { location: await readLocation(root, device), serial: await readSerial(device) });
  return { all, disks, identities };
};

const findSelected = (selector: DeviceSelector, { all }: Hardware): readonly SysfsDevice[] => {
  const match = matchSelector(selector, all);
  return 'found' in match ? match.found : [];
};

/** A mapping without an address accepts its model at any port, so it has no identity. */
const findIdentity = (selector: DeviceSelector, hardware: Hardware): Identity => {
  const [first] = selector.address === undefined ? [] : findSelected(selector, hardware);
  return (first && hardware.identities.get(first)) ?? {};
};

const isConnected = (disk: Disk, devices: readonly SysfsDevice[]): boolean =>
  devices.some((device) => isWithin(disk.path, device.path));

/** Returns the identical hardware that has an entry's disks, if the selected hardware has none of them. */
const findMoved = ({ selector, disks }: Entry, hardware: Hardware): SysfsDevice[] => {
  const selected = findSelected(selector, hardware);
  if (selected.some(({ driver }) => GUEST_DRIVERS.includes(driver))) return [];
  const known = hardware.disks.filter(({ identity }) => disks.includes(identity));
  if (known.length === 0 || known.some((disk) => isConnected(disk, selected))) return [];
  return listCandidates(selector, hardware.all)
    .filter((candidate) => known.some((disk) => isConnected(disk, candidate)))
    .flat();
};

/** Returns each match that the selector would have with any address, whichever disks the hardware has. */
export const listCandidates = (selector: DeviceSelector, all: readonly SysfsDevice[]): (readonly SysfsDevice[])[] => {
  const isWholeSlot = selector.type === 'pci' && !selector.address?.includes('.');
  const unmarked = all.map((device) => ({ ...device, mismatch: undefined, device }));
  return all.flatMap((device) => {
    const address = isWholeSlot ? device.address.replace(/\.\d$/, '') : device.address;
    const match = matchSelector({ ...selector, address }, unmarked);
    return 'found' in match ? [match.found.map((entry) => entry.device)] : [];
  });
};

const listOthersOfModel = (entry: Entry, entries: readonly Entry[]): Entry[] =>
  entries.filter((other) => other !== entry && other.selector.id === entry.selector.id);

/** An unknown serial number is no mismatch, because users replace broken hardware. */
const findExchange = (entry: Entry, entries: readonly Entry[], hardware: Hardware): string | undefined => {
  const { serial } = findIdentity(entry.selector, hardware);
  if (serial === undefined || entry.serial === undefined || serial === entry.serial) return;
  const twins = listCandidates(entry.selector, hardware.all).flat();
  const own = twins.find((device) => hardware.identities.get(device)?.serial === entry.serial);
  if (own !== undefined) return `was replaced by identical hardware, and its serial number is now at ${own.address}`;
  // The functions of one card share a serial number, so only a mapping that has lost its hardware counts.
  const owner = listOthersOfModel(entry, entries).find(
    (other) => other.serial === serial && findIdentity(other.selector, hardware).serial !== serial,
  );
  return owner && `has the serial number of the mapping ${formatSelector(owner.selector)}`;
};

/** A firmware update can change a location, so hardware that is and was the only one of its model is accepted anywhere. */
const findRelocation = (entry: Entry, entries: readonly Entry[], hardware: Hardware): string | undefined => {
  const { location = entry.location } = findIdentity(entry.selector, hardware);
  if (entry.location === undefined || location === entry.location) return;
  const isUnique = listCandidates(entry.selector, hardware.all).length === 1;
  if (entry.isUnique && isUnique && listOthersOfModel(entry, entries).length === 0) return;
  return 'is not in the slot or port that its mapping had, so it may be other hardware of the same model';
};

/** Returns a sentence without its subject if the selected hardware is not the hardware that an entry had. */
const findMismatch = (entry: Entry, entries: readonly Entry[], hardware: Hardware): string | undefined => {
  const [moved] = findMoved(entry, hardware);
  if (moved !== undefined) return `was replaced by identical hardware, and its disks are now at ${moved.address}`;
  const selected = findSelected(entry.selector, hardware);
  if (hardware.disks.some((disk) => entry.disks.includes(disk.identity) && isConnected(disk, selected))) return;
  const owner = entries.find((other) => findMoved(other, hardware).some((device) => selected.includes(device)));
  if (owner !== undefined) return `has the disks of the mapping ${formatSelector(owner.selector)}`;
  return findExchange(entry, entries, hardware) ?? findRelocation(entry, entries, hardware);
};

const recordIdentity = (selector: DeviceSelector, hardware: Hardware): Identity & Pick<Entry, 'isUnique'> => {
  const { location, serial } = findIdentity(selector, hardware);
  if (location === undefined) return {};
  const candidates = listCandidates(selector, hardware.all).map(([first]) => first as SysfsDevice);
  // Many cheap USB devices have the same serial number. The functions of one PCI card are not counted separately.
  const holders = candidates
    .filter((device) => hardware.identities.get(device)?.serial === serial)
    .map(({ type, address }) => (type === 'pci' ? address.replace(/\.\d$/, '') : address));
  return { location, serial: new Set(holders).size > 1 ? undefined : serial, isUnique: candidates.length === 1 };
};

/**
 * Adds the disks and the identity of the selected hardware to an entry. The entry keeps the disks that are not visible,
 * because a controller finds its disks some seconds after its VM has stopped.
 */
const recordHardware = (entry: Entry, hardware: Hardware): Entry => {
  const { selector } = entry;
  const selected = findSelected(selector, hardware);
  const list = (disks: readonly Disk[]) => disks.map(({ identity }) => identity);
  const connected = hardware.disks.filter((disk) => isConnected(disk, selected));
  // A disk with two paths, or with the identity of another disk, also appears elsewhere and so identifies nothing.
  const elsewhere = list(hardware.disks.filter((disk) => !connected.includes(disk)));
  // Users often move a USB disk to another controller, so it does not identify a controller.
  const identifying = list(connected.filter(({ isUsb }) => isUsb === (selector.type === 'usb')));
  const limit = (identities: string[]) => [...new Set(identities)].slice(0, MAX_DISKS_PER_MAPPING);
  return {
    ...entry,
    ...recordIdentity(selector, hardware),
    disks: limit([...identifying, ...entry.disks].filter((identity) => !elsewhere.includes(identity))),
    history: limit([...list(connected), ...entry.history]),
  };
};

/** Creates the store. Its functions throw `RECORD_UNREADABLE`. Calls of `add` and `replace` must not overlap. */
export const createKnownDisks = ({ stateDir, root = '/' }: Directories) => {
  const file = join(stateDir, 'devices', 'known-disks.json');

  const load = async (): Promise<Entry[]> => {
    const text = await readFileIfExists(file);
    try {
      return text === null ? [] : FileSchema.parse(JSON.parse(text)).mappings;
    } catch (cause) {
      throw new AppError('RECORD_UNREADABLE', {
        message: `the list of the disks of passthrough devices, ${file}, is unreadable`,
        hint: 'Check that each mapping has the right disks. Then delete that file as root on the host.',
        cause,
      });
    }
  };

  /** Returns the stored entries and an empty entry for each new selector. */
  const addSelectors = (stored: readonly Entry[], selectors: readonly DeviceSelector[]): Entry[] => {
    const entries = [...stored];
    for (const selector of selectors)
      if (!entries.some((entry) => isSameHardware(entry.selector, selector)))
        entries.push({ selector, disks: [], history: [] });
    return entries;
  };

  const update = async (change: (stored: readonly Entry[]) => Entry[], isRecorded: (entry: Entry) => boolean) => {
    const stored = await load();
    const entries = change(stored);
    const hardware = await readHardware(root, entries);
    const mappings = entries.map((entry) =>
      isRecorded(entry) && findMismatch(entry, entries, hardware) === undefined
        ? recordHardware(entry, hardware)
        : entry,
    );
    if (JSON.stringify(mappings) === JSON.stringify(stored)) return;
    await mkdir(dirname(file), { recursive: true, mode: 0o700 });
    await writeFileAtomic(file, JSON.stringify({ v: 1, mappings }));
  };

  return {
    /** Like `readSysfsDevices`, but sets `mismatch` for the stored mappings and for `selectors`. */
    readDevices: async (selectors: readonly DeviceSelector[] = []): Promise<SysfsDevice[]> => {
      const entries = addSelectors(await load(), selectors);
      if (entries.length === 0) return readSysfsDevices(root);
      const hardware = await readHardware(root, entries);
      const mismatches = new Map(
        entries.flatMap((entry) => {
          const mismatch = findMismatch(entry, entries, hardware);
          const selected = mismatch === undefined ? [] : findSelected(entry.selector, hardware);
          return selected.map((device) => [device, mismatch] as const);
        }),
      );
      return hardware.all.map((device) =>
        mismatches.has(device) ? { ...device, mismatch: mismatches.get(device) } : device,
      );
    },
    /** Returns a function that lists the directories in sysfs of all disks that a mapping has had. */
    readHistory: async () => {
      const entries = await load();
      const { disks } = entries.length === 0 ? { disks: [] } : await readHardware(root);
      return (selector: DeviceSelector): string[] => {
        const history = entries.find((entry) => isSameHardware(entry.selector, selector))?.history;
        return disks.flatMap(({ identity, path }) => (history?.includes(identity) ? [path] : []));
      };
    },
    /** Returns true if identical hardware exists, and the host sees none of the disks that identify the mapping. */
    isUndecided: async (selector: DeviceSelector): Promise<boolean> => {
      const known = (await load()).find((entry) => isSameHardware(entry.selector, selector))?.disks ?? [];
      if (known.length === 0) return false;
      const { all, disks } = await readHardware(root);
      return listCandidates(selector, all).length > 1 && !disks.some(({ identity }) => known.includes(identity));
    },
    /** Records the disks of a mapping. Also throws the errors of a write. */
    add: (selector: DeviceSelector) =>
      update(
        (stored) => addSelectors(stored, [selector]),
        (entry) => isSameHardware(entry.selector, selector),
      ),
    /** Records the disks of new mappings, and forgets those of removed mappings. Also throws the errors of a write. */
    replace: (selectors: readonly DeviceSelector[]) =>
      update(
        (stored) => {
          const kept = stored.filter((entry) => selectors.some((selector) => isSameHardware(entry.selector, selector)));
          return addSelectors(kept, selectors);
        },
        ({ history }) => history.length === 0,
      ),
  };
};
export type KnownDisks = ReturnType<typeof createKnownDisks>;
