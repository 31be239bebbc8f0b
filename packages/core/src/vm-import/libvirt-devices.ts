/** Reads the disks, NICs and boot order of a libvirt domain. Source: https://libvirt.org/formatdomain.html */
import { type ExportedDisk, type ExportedHardware, type ExportedNic, MAX_SOURCE_NICS } from '../api/vm-import';
import { MAX_DISKS, VlanSchema } from '../vms/vm';
import {
  describePassedThroughDisk,
  getAtaSerial,
  invalidSourceError,
  sortNics,
  toMac,
  toSafeText,
  toTrunks,
  toWwn,
} from './source-text';
import { find, findAll, getAttribute, getText, take, takeAttribute, takeSubtrees, takeText, type XmlNode } from './xml';

/** Where the source's host stores content. It is untrusted, and only for a client on the user's own computer. */
export type LibvirtLocation =
  | { readonly type: 'path'; readonly path: string }
  | { readonly type: 'volume'; readonly pool: string; readonly volume: string }
  | { readonly type: 'network'; readonly protocol: string; readonly name: string };

/** The content that a `part` of the description refers to. `format` is null if the XML does not state it. */
export type LibvirtPart = {
  readonly id: string;
  readonly kind: 'disk' | 'firmwareVars' | 'tpmState';
  readonly format: string | null;
  readonly location: LibvirtLocation;
  /** The element that names another file with a part of the disk's content. The header of the image need not name it. */
  readonly dependsOn?: 'backingStore' | 'dataStore' | undefined;
};

/** `notes` collects sentences for the user. */
type Context = Pick<ExportedHardware, 'chipset'> & { readonly notes: string[] };

const ANY = /^/;
/** The bus that libvirt derives from a disk's name. */
const BUS_BY_PREFIX: Readonly<Record<string, string>> = { vd: 'virtio', sd: 'scsi', hd: 'ide' };

/** Returns the location that a `<source>` element names, without consuming it. */
export const getLocation = (source: XmlNode | undefined): LibvirtLocation | null => {
  const get = (name: string) => getAttribute(source, name);
  if (get('file') || get('dev')) return { type: 'path', path: get('file') || get('dev') };
  if (get('volume')) return { type: 'volume', pool: get('pool'), volume: get('volume') };
  return get('protocol') ? { type: 'network', protocol: toSafeText(get('protocol')), name: get('name') } : null;
};

const getName = (disk: XmlNode): string => getAttribute(find(disk, 'target'), 'dev');
const getBusName = (disk: XmlNode): string =>
  getAttribute(find(disk, 'target'), 'bus') || (BUS_BY_PREFIX[getName(disk).slice(0, 2)] ?? '');

/** libvirt orders disks by their bus, in the order in which the buses first occur, and then by name: vdz before vdaa. */
const sortDisks = (disks: readonly XmlNode[]): XmlNode[] => {
  const buses = disks.map(getBusName);
  return disks.toSorted(
    (a, b) =>
      buses.indexOf(getBusName(a)) - buses.indexOf(getBusName(b)) ||
      getName(a).length - getName(b).length ||
      getName(a).localeCompare(getName(b), 'en'),
  );
};

/** Returns the serial number of an IDE or SATA disk without one. A disk without an address gets the one of its name. */
const getDefaultAtaSerial = (disk: XmlNode, { chipset }: Context): string => {
  const address = find(disk, 'address');
  const get = (name: string) => Number(getAttribute(address, name));
  const byName = getName(disk).charCodeAt(2) - 'a'.charCodeAt(0);
  if (getBusName(disk) === 'ide') return getAtaSerial(address ? 2 * get('bus') + get('unit') : byName);
  const port = address ? 6 * get('controller') + get('unit') : byName;
  return getAtaSerial((chipset === 'q35' ? 0 : 4) + 2 * port);
};

const readSectorFormat = (disk: XmlNode, { notes }: Context): ExportedDisk['sectorFormat'] => {
  const name = getName(disk);
  const blockio = find(disk, 'blockio');
  const logical = Number(takeAttribute(blockio, 'logical_block_size')) || 512;
  const physical = Number(takeAttribute(blockio, 'physical_block_size')) || logical;
  if (logical !== 512 && logical !== 4_096)
    throw invalidSourceError(
      `the disk ${name} has ${logical}-byte sectors, but only 512 and 4096 bytes are supported`,
      'Move its data to another disk, and remove the disk from a copy of the XML.',
    );
  if (physical > logical && physical !== 4_096)
    notes.push(
      `The physical sector size of disk ${name} changes from ${physical} to 4096 bytes. Its partitions stay valid.`,
    );
  if (getAttribute(disk, 'device') === 'lun') notes.push(describePassedThroughDisk(name));
  if (logical === 4_096) return '4kn';
  return physical > logical ? '512e' : undefined;
};

const readBus = (
  disk: XmlNode,
  devices: XmlNode | undefined,
  context: Context,
): Pick<ExportedDisk, 'bus' | 'serial'> => {
  const name = getBusName(disk);
  const serial = toSafeText(takeText(disk, 'serial')) || null;
  if (name === 'ide' || name === 'sata') return { bus: name, serial: serial ?? getDefaultAtaSerial(disk, context) };
  if (name !== 'scsi') return { bus: name === 'virtio' ? name : 'other', serial };
  const address = ['controller', 'bus', 'target', 'unit'].map((key) =>
    Number(getAttribute(find(disk, 'address'), key)),
  );
  const controller = findAll(devices, 'controller').find(
    (entry) => getAttribute(entry, 'type') === 'scsi' && Number(getAttribute(entry, 'index')) === address[0],
  );
  if (!getAttribute(controller, 'model').startsWith('virtio-')) return { bus: 'scsi', serial };
  take(controller, { type: ANY, index: ANY, model: ANY });
  // Linux names a SCSI disk without a serial number after its drive in /dev/disk/by-id, and GRUB's settings use that.
  const driveName = find(disk, 'address') === undefined ? null : toSafeText(`drive-scsi${address.join('-')}`);
  return { bus: 'virtio-scsi', serial: serial ?? driveName };
};

const findDependency = (disk: XmlNode): LibvirtPart['dependsOn'] => {
  // An empty <backingStore/> only marks the end of a chain.
  if (find(disk, 'backingstore', 'source') !== undefined) return 'backingStore';
  return find(disk, 'source', 'datastore') === undefined ? undefined : 'dataStore';
};

const readDisk = (disk: XmlNode, devices: XmlNode | undefined, context: Context) => {
  const name = getName(disk);
  const source = find(disk, 'source');
  const location = getLocation(source);
  if (!/^[a-z]{2,4}\d?[a-z]{1,3}\d{0,3}$/.test(name) || name === 'nvram' || name === 'tpm')
    throw invalidSourceError(`the domain has a disk with the invalid name "${toSafeText(name)}"`);
  // The content of such a source is not the disk that the guest sees.
  const transformation = find(disk, 'encryption') ?? find(source, 'encryption') ?? find(source, 'slices');
  if (transformation !== undefined || location === null)
    throw invalidSourceError(
      `the disk ${name} ${transformation === undefined ? 'is not a file, a block device, a volume or a network disk' : `uses <${transformation.name}>`}`,
      'Convert the disk to a plain file with "qemu-img convert" and change a copy of the XML, or remove the disk there.',
    );
  take(disk, { type: ANY, device: /^disk$/ });
  take(find(disk, 'target'), { dev: ANY, bus: ANY });
  // The import copies the disk's content. For a disk with `dependsOn`, the client requires a merged copy.
  takeSubtrees([...findAll(disk, 'source'), ...findAll(disk, 'backingstore'), ...findAll(disk, 'auth')]);
  const driver = find(disk, 'driver');
  take(driver, { name: /^qemu$/, discard: /^unmap$/ });
  const format = takeAttribute(driver, 'type') || null;
  const part: LibvirtPart = { id: name, kind: 'disk', format, location, dependsOn: findDependency(disk) };
  const wwn = toWwn(getText(disk, 'wwn'));
  if (wwn !== undefined) takeText(disk, 'wwn');
  const hasCustomModel =
    getAttribute(disk, 'device') === 'lun' || Boolean(find(disk, 'vendor') ?? find(disk, 'product'));
  const device = {
    ...readBus(disk, devices, context),
    sectorFormat: readSectorFormat(disk, context),
    wwn,
    hasCustomModel,
  };
  return { part, disk: { name, part: name, capacityBytes: null, ...device } };
};

const readVlans = (nic: XmlNode): Pick<ExportedNic, 'vlan' | 'trunks'> => {
  const element = find(nic, 'vlan');
  const tags = findAll(element, 'tag');
  const isTrunk = tags.length > 1 || getAttribute(element, 'trunk') === 'yes';
  // The untagged frames of a trunk belong to its native VLAN.
  const native = isTrunk ? tags.find((entry) => getAttribute(entry, 'nativemode') === 'untagged') : tags[0];
  const tagged = tags.filter((tag) => tag !== native);
  const trunks = toTrunks(tagged.map((tag) => getAttribute(tag, 'id')));
  if (trunks !== undefined) {
    take(element, { trunk: ANY });
    for (const tag of tags) take(tag, { id: ANY, nativemode: /^untagged$/ });
  }
  const text = native === undefined ? '0' : takeAttribute(native, 'id');
  const vlan = text === '0' ? null : VlanSchema.safeParse(Number(text)).data;
  if (vlan === undefined) throw invalidSourceError(`a NIC has the invalid VLAN tag "${toSafeText(text)}"`);
  return { vlan, trunks };
};

const readNic = (nic: XmlNode): Omit<ExportedNic, 'bootPosition'> => {
  const source = find(nic, 'source');
  const type = getAttribute(nic, 'type');
  take(nic, { type: /^(bridge|network)$/ });
  // The XML of a running domain also names the bridge of a libvirt network.
  const names = ['network', 'bridge', 'dev'].map((name) => takeAttribute(source, name));
  // A port group can select a VLAN that only the network's own XML states.
  const portGroup = takeAttribute(source, 'portgroup');
  const network = names.find((name) => name !== '') ?? type;
  return {
    network: toSafeText(portGroup === '' ? network : `${network}/${portGroup}`),
    ...readVlans(nic),
    mac: toMac(takeAttribute(find(nic, 'mac'), 'address')),
    model: toSafeText(takeAttribute(find(nic, 'model'), 'type').toLowerCase()).replace(/^virtio-.*/, 'virtio'),
    isConnected: takeAttribute(find(nic, 'link'), 'state') !== 'down',
  };
};

/** Returns NaN for a NIC without a PCI address. */
const getPciOrder = (nic: XmlNode): number => {
  const address = find(nic, 'address');
  const get = (name: string) => Number(getAttribute(address, name));
  return getAttribute(address, 'type') === 'pci' ? 256 * get('bus') + 8 * get('slot') + get('function') : Number.NaN;
};

/** Returns a function that gives a device's boot position. `<os><boot>` names the first device of each kind. */
const readBootOrder = (domain: XmlNode, first: Readonly<Record<string, XmlNode | undefined>>) => {
  const hasDeviceOrder = find(domain, 'devices')?.children.some((device) => find(device, 'boot') !== undefined);
  const kinds = findAll(domain, 'os', 'boot').map((entry) => {
    const kind = getAttribute(entry, 'dev');
    return Object.hasOwn(first, kind) ? takeAttribute(entry, 'dev') : kind;
  });
  const order = (kinds.length === 0 ? ['hd'] : kinds).map((kind) => first[kind]);
  return (device: XmlNode): number | null => {
    if (!hasDeviceOrder) return order.includes(device) ? order.indexOf(device) : null;
    const text = takeAttribute(find(device, 'boot'), 'order');
    return /^\d{1,9}$/.test(text) ? Number(text) : null;
  };
};

/** Consumes a CD drive, because every VM has one. Its medium remains in the list of what is not carried over. */
const takeCdDrive = (drive: XmlNode): void => {
  take(drive, { type: ANY, device: ANY });
  takeSubtrees(['target', 'driver', 'readonly'].flatMap((name) => findAll(drive, name)));
};

/**
 * Returns the disks with their content, and the NICs.
 *
 * @throws AppError `IMPORT_SOURCE_INVALID` if the domain has no disk, too many disks, or a disk that cannot be copied.
 */
export const readLibvirtDevices = (
  domain: XmlNode,
  context: Context,
): Pick<ExportedHardware, 'disks' | 'nics' | 'cdromBootPosition'> & { readonly parts: LibvirtPart[] } => {
  const devices = find(domain, 'devices');
  const ofKind = (kind: RegExp) => findAll(devices, 'disk').filter((disk) => kind.test(getAttribute(disk, 'device')));
  const unsorted = ofKind(/^(disk|lun|)$/);
  if (unsorted.length === 0) throw invalidSourceError('the domain has no disk', 'Import a domain that has a disk.');
  if (unsorted.length > MAX_DISKS)
    throw invalidSourceError(
      `the domain has ${unsorted.length} disks, but the limit is ${MAX_DISKS}`,
      'Remove disks from a copy of the XML.',
    );
  const diskNodes = sortDisks(unsorted);
  const repeated = diskNodes.map(getName).find((name, index, names) => names.indexOf(name) < index);
  if (repeated !== undefined) throw invalidSourceError(`the domain has two disks named "${toSafeText(repeated)}"`);
  const cds = ofKind(/^cdrom$/);
  // A NIC of the type "hostdev" is a passed-through device.
  const nicNodes = findAll(devices, 'interface')
    .filter((nic) => getAttribute(nic, 'type') !== 'hostdev')
    .slice(0, MAX_SOURCE_NICS);
  const getPosition = readBootOrder(domain, { hd: diskNodes[0], cdrom: cds[0], network: nicNodes[0] });
  const disks = diskNodes.map((node) => ({ ...readDisk(node, devices, context), bootPosition: getPosition(node) }));
  for (const drive of cds) takeCdDrive(drive);
  const cdPositions = cds.flatMap((drive) => getPosition(drive) ?? []);
  const nics = sortNics(
    nicNodes.map((node) => ({ node, pciOrder: getPciOrder(node) })),
    context.notes,
  );
  return {
    disks: disks.map(({ disk, bootPosition }) => ({ ...disk, bootPosition })),
    nics: nics.map(({ node }) => ({ ...readNic(node), bootPosition: getPosition(node) })),
    cdromBootPosition: cdPositions.sort((a, b) => a - b)[0] ?? null,
    parts: disks.map(({ part }) => part),
  };
};
