/**
 * Parses an OVF descriptor into the VM that it describes. It supports OVF 0.9, 1.x and 2.x (DMTF DSP0243). OVF has no
 * standard way to describe firmware, so the extensions of VMware and VirtualBox are also read.
 */
import { invalidOvaError, toSafeText } from './invalid-ova';
import { listDisks, type OvfDisk } from './ovf-disks';
import { chooseConfiguration, getResourceType, parseUnit, RESOURCE_TYPES, selectItems } from './ovf-items';
import { findAll, getAttribute, getText, isTrue, parseXmlTree, type XmlNode } from './xml';

export type OvfNic = {
  /** The name of the network on the source system. */
  readonly network: string;
  /** The MAC address in lowercase with colons, or null if the export has no valid unicast address. */
  readonly mac: string | null;
};

/** The VM that a descriptor describes. */
export type OvfVm = {
  readonly name: string;
  readonly description: string;
  readonly cpus: number;
  /** A multiple of 1 MiB. */
  readonly memoryBytes: number;
  readonly isWindows: boolean;
  readonly arch: 'x86_64' | 'aarch64';
  readonly firmware: 'bios' | 'uefi';
  readonly secureBoot: boolean;
  readonly tpm: boolean;
  readonly disks: readonly OvfDisk[];
  readonly nics: readonly OvfNic[];
  /** Sentences for users about everything that the imported VM does not get, or gets in another form. */
  readonly notes: readonly string[];
};

/** The size limit of a descriptor. Large descriptors consist mostly of license texts and translations. */
export const MAX_DESCRIPTOR_BYTES = 2 ** 20;
const MIB = 2 ** 20;
const MAX_NICS = 8;
const MAX_DEVICE_NOTES = 32;
/** The Windows versions among the operating system IDs. Source: DMTF, CIM_OperatingSystem.OSType. */
const WINDOWS_IDS = [
  15, 16, 17, 18, 19, 58, 63, 67, 69, 70, 71, 72, 73, 74, 75, 76, 77, 103, 105, 111, 112, 113, 114, 115,
];
const KNOWN_TYPES: readonly number[] = Object.values(RESOURCE_TYPES).filter(
  (type) => type !== RESOURCE_TYPES.floppyDrive,
);

const findSystem = (envelope: XmlNode): XmlNode => {
  const collect = ({ children }: XmlNode): XmlNode[] =>
    children.flatMap((child) => {
      if (child.name === 'virtualsystemcollection') return collect(child);
      return child.name === 'virtualsystem' ? [child] : [];
    });
  const systems = envelope.name === 'envelope' ? collect(envelope) : [];
  if (systems[0] === undefined) throw invalidOvaError('the OVF descriptor does not describe a VM');
  if (systems.length === 1) return systems[0];
  const names = toSafeText(systems.map((system) => getAttribute(system, 'id')).join(', '), 200);
  throw invalidOvaError(
    `the OVF descriptor describes ${systems.length} VMs (${names}), but only one VM can be imported at a time`,
    'Export each VM to its own OVA file.',
  );
};

const getQuantity = (item: XmlNode | undefined, what: string): number | null => {
  const text = getText(item, 'virtualquantity');
  if (text === '') return null;
  if (/^\d{1,15}$/.test(text) && Number(text) > 0) return Number(text);
  throw invalidOvaError(`the OVF descriptor has an invalid ${what}: "${toSafeText(text)}"`);
};

const readSize = (items: readonly XmlNode[], notes: string[]) => {
  const find = (type: number) => items.find((item) => getResourceType(item) === type);
  const cpus = getQuantity(find(RESOURCE_TYPES.cpu), 'number of CPUs');
  const memory = find(RESOURCE_TYPES.memory);
  const quantity = getQuantity(memory, 'memory size');
  if (cpus === null) notes.push('The export does not state the number of CPUs. The default is 1.');
  if (quantity === null) notes.push('The export does not state the memory size. The default is 1 GiB.');
  const bytes = quantity === null ? 1024 * MIB : quantity * parseUnit(getText(memory, 'allocationunits') || 'MB');
  return { cpus: cpus ?? 1, memoryBytes: Math.ceil(bytes / MIB) * MIB };
};

/** NAT networks reserve the prefix 52:55 for their gateways. */
const toMac = (text: string): string | null => {
  const digits = text.toLowerCase().replace(/[:-]/g, '');
  return /^(?!0{12}|5255)[0-9a-f][02468ace][0-9a-f]{10}$/.test(digits) ? digits.replace(/..(?!$)/g, '$&:') : null;
};

const listNics = (items: readonly XmlNode[], virtualBox: XmlNode | undefined, notes: string[]): OvfNic[] => {
  // VirtualBox writes one item for each enabled adapter, and keeps the MAC addresses in its own section.
  const adapters = findAll(virtualBox, 'network', 'adapter').filter((entry) => isTrue(getAttribute(entry, 'enabled')));
  const nics = items.filter((item) => getResourceType(item) === RESOURCE_TYPES.nic);
  if (nics.length > MAX_NICS) notes.push(`Only the first ${MAX_NICS} of the ${nics.length} NICs are imported.`);
  return nics.slice(0, MAX_NICS).map((item, index) => ({
    network: toSafeText(getText(item, 'connection')),
    mac: toMac(getText(item, 'address') || getAttribute(adapters[index], 'macaddress')),
  }));
};

const isTpm = (item: XmlNode): boolean => /tpm/i.test(getText(item, 'resourcesubtype'));

const readFirmware = (hardware: XmlNode, items: readonly XmlNode[], virtualBox: XmlNode | undefined) => {
  const entries = [...findAll(hardware, 'config'), ...findAll(hardware, 'extraconfig')];
  const vmware = new Map(
    entries.map((entry) => [getAttribute(entry, 'key').toLowerCase(), getAttribute(entry, 'value')]),
  );
  const getType = (name: string) => getAttribute(findAll(virtualBox, name)[0], 'type');
  const isUefi = /efi/i.test(vmware.get('firmware') ?? getType('firmware'));
  const secureBootKeys = ['bootoptions.efisecurebootenabled', 'uefi.secureboot.enabled'];
  return {
    firmware: isUefi ? ('uefi' as const) : ('bios' as const),
    secureBoot: isUefi && secureBootKeys.some((key) => isTrue(vmware.get(key))),
    tpm:
      items.some(isTpm) || isTrue(vmware.get('vtpm.present')) || !/^(none)?$/i.test(getType('trustedplatformmodule')),
  };
};

const readGuest = (system: XmlNode) => {
  const [section] = findAll(system, 'operatingsystemsection');
  const type = getAttribute(section, 'ostype') || getText(section, 'ostype');
  const hasWindowsId = WINDOWS_IDS.includes(Number(getAttribute(section, 'id')));
  return {
    isWindows:
      type === '' ? hasWindowsId || /windows/i.test(getText(section, 'description')) : /^(arm-)?win/i.test(type),
    arch: /^arm-|_arm64$/i.test(type) ? ('aarch64' as const) : ('x86_64' as const),
  };
};

const describeDevices = (items: readonly XmlNode[]): string[] => {
  const listModels = (types: readonly number[], unchanged: RegExp): string => {
    const matching = items.filter((item) => types.includes(getResourceType(item)));
    const models = matching.map((item) => getText(item, 'resourcesubtype') || getName(item));
    return toSafeText([...new Set(models.filter((model) => !unchanged.test(model)))].join(', '));
  };
  const getName = (item: XmlNode): string =>
    getText(item, 'description') || getText(item, 'elementname') || getText(item, 'caption') || 'unnamed';
  const { scsiController, otherController, nic, cdDrive, dvdDrive, serialPort } = RESOURCE_TYPES;
  const ofType = (...types: number[]) => items.filter((item) => types.includes(getResourceType(item)));
  const controllers = listModels([scsiController, otherController], /ahci|sata/i);
  const nics = listModels([nic], /^e1000e$/i);
  const others = items.filter((item) => !KNOWN_TYPES.includes(getResourceType(item)) && !isTpm(item));
  const devices = others.map((item) => {
    const subtype = getText(item, 'resourcesubtype');
    return `The device "${toSafeText(getName(item))}"${subtype && ` (${toSafeText(subtype)})`} is not imported.`;
  });
  return [
    controllers && `The disk controller (${controllers}) is replaced. The guest needs a driver for SATA (AHCI).`,
    nics && `The NIC model (${nics}) is replaced. The names of the network interfaces in the guest can change.`,
    ofType(cdDrive, dvdDrive).some((item) => getText(item, 'hostresource') !== '') &&
      'The media in the CD drives are not imported. Import each ISO file with "quorate image create".',
    ofType(serialPort).length > 1 && 'Only the first serial port is imported.',
    ...[...new Set(devices)].slice(0, MAX_DEVICE_NOTES),
  ].filter((note): note is string => typeof note === 'string' && note !== '');
};

const describeSections = (system: XmlNode, virtualBox: XmlNode | undefined): string[] => {
  const keys = findAll(system, 'productsection', 'property').map((property) => getAttribute(property, 'key'));
  const adapters = findAll(virtualBox, 'network', 'adapter');
  return [
    keys.length > 0 && `The OVF properties are not passed to the guest: ${toSafeText(keys.join(', '), 200)}.`,
    findAll(system, 'eulasection').length > 0 && 'The export contains a license agreement, which is not shown.',
    adapters.some((adapter) => findAll(adapter, 'nat', 'forwarding').length > 0) &&
      'The port forwarding rules of VirtualBox are not imported.',
    findAll(virtualBox, 'sharedfolders', 'sharedfolder').length > 0 && 'Shared folders are not imported.',
  ].filter((note) => note !== false);
};

/**
 * Parses a descriptor.
 *
 * @param configuration - The ID of a deployment option. The default is the option that the descriptor prefers.
 * @throws AppError `OVA_INVALID` if the descriptor is invalid, describes several VMs, or refers to a disk by URL.
 */
export const parseOvf = (text: string, configuration?: string): OvfVm => {
  if (text.length > MAX_DESCRIPTOR_BYTES) throw invalidOvaError('the OVF descriptor is larger than 1 MiB');
  const envelope = parseXmlTree(text);
  const system = findSystem(envelope);
  const [hardware] = findAll(system, 'virtualhardwaresection');
  if (hardware === undefined) throw invalidOvaError('the OVF descriptor does not describe the hardware of the VM');
  const { chosen, all } = chooseConfiguration(envelope, configuration);
  const items = selectItems(hardware, chosen);
  const disks = listDisks({ envelope, system, configuration: chosen }, items);
  if (disks.length === 0) throw invalidOvaError('the VM in the OVF descriptor has no disk');
  // terminology-ignore: VirtualBox names the element.
  const [virtualBox] = findAll(system, 'machine', 'hardware');
  const firmware = readFirmware(hardware, items, virtualBox);
  const notes = [...describeDevices(items), ...describeSections(system, virtualBox)];
  if (firmware.firmware === 'uefi')
    notes.push('The UEFI variables, such as boot entries and enrolled Secure Boot keys, are not imported.');
  if (firmware.tpm)
    notes.push('The VM gets a new TPM. An encrypted guest asks for its recovery key at the first boot.');
  if (all.length > 1)
    notes.push(
      `The deployment option ${toSafeText(chosen ?? '')} is used. Options: ${toSafeText(all.join(', '), 200)}.`,
    );
  const annotation = getText(system, 'annotationsection', 'annotation') || getText(system, 'productsection', 'product');
  return {
    name: toSafeText(getText(system, 'name') || getAttribute(system, 'id')),
    description: toSafeText(annotation, 250),
    ...readSize(items, notes),
    ...readGuest(system),
    ...firmware,
    disks,
    nics: listNics(items, virtualBox, notes),
    notes,
  };
};
