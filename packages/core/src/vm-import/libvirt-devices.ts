/** Reads the disks, NICs and boot order of a libvirt domain. Source: https://libvirt.org/formatdomain.html */
import type { ExportedDisk, ExportedHardware, ExportedNic } from '../api/vm-import';
import { MAX_DISKS, MAX_NICS, VlanSchema } from '../vms/vm';
import { invalidSourceError, toMac, toSafeText } from './source-text';
import { find, findAll, getAttribute, take, takeAttribute, takeSubtrees, takeText, type XmlNode } from './xml';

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

const ANY = /^/;
/** The bus that libvirt derives from a disk's name. */
const BUS_BY_PREFIX: Readonly<Record<string, string>> = { vd: 'virtio', sd: 'scsi', hd: 'ide' };
const PLAIN_BUSES = ['virtio', 'sata', 'ide'] as const;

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

const readBus = (disk: XmlNode, devices: XmlNode | undefined): Pick<ExportedDisk, 'bus' | 'serial'> => {
  const name = getBusName(disk);
  const serial = toSafeText(takeText(disk, 'serial')) || null;
  if (name !== 'scsi') return { bus: PLAIN_BUSES.find((bus) => bus === name) ?? 'other', serial };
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

const readDisk = (disk: XmlNode, devices: XmlNode | undefined) => {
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
  return { part, disk: { name, part: name, capacityBytes: null, ...readBus(disk, devices) } };
};

const readVlan = (nic: XmlNode): number | null => {
  const vlan = find(nic, 'vlan');
  const tags = findAll(vlan, 'tag');
  const isTrunk = tags.length > 1 || getAttribute(vlan, 'trunk') === 'yes';
  // A trunk is only listed. Its untagged frames belong to its native VLAN.
  const tag = isTrunk ? tags.find((entry) => getAttribute(entry, 'nativemode') === 'untagged') : tags[0];
  if (tag === undefined) return null;
  const text = isTrunk ? getAttribute(tag, 'id') : takeAttribute(tag, 'id');
  const id = text === '0' ? null : VlanSchema.safeParse(Number(text)).data;
  if (id === undefined) throw invalidSourceError(`a NIC has the invalid VLAN tag "${toSafeText(text)}"`);
  return id;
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
    vlan: readVlan(nic),
    mac: toMac(takeAttribute(find(nic, 'mac'), 'address')),
    model: toSafeText(takeAttribute(find(nic, 'model'), 'type').toLowerCase()).replace(/^virtio-.*/, 'virtio'),
    isConnected: takeAttribute(find(nic, 'link'), 'state') !== 'down',
  };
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
    .slice(0, MAX_NICS);
  const getPosition = readBootOrder(domain, { hd: diskNodes[0], cdrom: cds[0], network: nicNodes[0] });
  const disks = diskNodes.map((node) => ({ ...readDisk(node, devices), bootPosition: getPosition(node) }));
  for (const drive of cds) takeCdDrive(drive);
  const cdPositions = cds.flatMap((drive) => getPosition(drive) ?? []);
  return {
    disks: disks.map(({ disk, bootPosition }) => ({ ...disk, bootPosition })),
    nics: nicNodes.map((nic) => ({ ...readNic(nic), bootPosition: getPosition(nic) })),
    cdromBootPosition: cdPositions.sort((a, b) => a - b)[0] ?? null,
    parts: disks.map(({ part }) => part),
  };
};
