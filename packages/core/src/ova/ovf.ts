/**
 * Parses an OVF descriptor into the VM that it describes. It supports OVF 0.9, 1.x and 2.x (DMTF DSP0243). OVF has no
 * standard way to describe firmware, so the extensions of VMware and VirtualBox are also read.
 */

import { type ExportedHardware, MAX_SOURCE_NICS } from '../api/vm-import';
import { MIB } from '../units';
import {
  sortNics,
  toBoundedList,
  toDescription,
  toMac,
  toSafeText,
  toStartSettings,
  toUuid,
} from '../vm-import/source-text';
import {
  find,
  findAll,
  getAttribute,
  getText,
  isTrue,
  parseXmlTree,
  take,
  takeAttribute,
  takeSubtrees,
  takeText,
  type XmlNode,
} from '../vm-import/xml';
import { invalidOvaError } from './invalid-ova';
import { listDisks } from './ovf-disks';
import { chooseConfiguration, getResourceType, parseUnit, RESOURCE_TYPES, selectItems, takeItem } from './ovf-items';
import { listUnconsumedOvf } from './ovf-unconsumed';

export type OvfSelection = {
  /** The ID of a deployment option. The default is the option that the descriptor prefers. */
  readonly configuration?: string | undefined;
  /** The ID or the name of a VM. It is required if the descriptor describes several VMs. */
  readonly sourceVm?: string | undefined;
};

/** The elements that describe the chosen VM. `notes` collects sentences for the user. */
type OvfSystem = {
  readonly system: XmlNode;
  readonly hardware: XmlNode;
  readonly items: readonly XmlNode[];
  /** VirtualBox's own description of the hardware. */
  readonly virtualBox: XmlNode | undefined;
  readonly notes: string[];
};

/** The size limit of a descriptor. Large descriptors consist mostly of license texts and translations. */
export const MAX_DESCRIPTOR_BYTES = 2 ** 20;
// terminology-ignore: VirtualBox names the element.
const VIRTUALBOX_SECTION = 'machine';
/** From this hardware version on, a guest of VMware reads the first three groups of its UUID in reverse byte order. */
const VMWARE_REVERSED_UUID_VERSION = 13;
/** The kinds of boot devices, as VMware and VirtualBox name them. */
const BOOT_DEVICE_TYPES: readonly (readonly [RegExp, readonly number[]])[] = [
  [/^(disk|harddisk)$/i, [RESOURCE_TYPES.disk, RESOURCE_TYPES.logicalDisk]],
  [/^(cdrom|dvd)$/i, [RESOURCE_TYPES.cdDrive, RESOURCE_TYPES.dvdDrive]],
  [/^(net|network|ethernet)$/i, [RESOURCE_TYPES.nic]],
];
/** The Windows versions among the operating system IDs. Source: DMTF, CIM_OperatingSystem.OSType. */
const WINDOWS_IDS = [
  15, 16, 17, 18, 19, 58, 63, 67, 69, 70, 71, 72, 73, 74, 75, 76, 77, 103, 105, 111, 112, 113, 114, 115,
];

/** The ID of Windows Vista, which follows the IDs of all older versions. */
const VISTA_ID = 73;

const parseEnvelope = (text: string): XmlNode => {
  if (text.length > MAX_DESCRIPTOR_BYTES) throw invalidOvaError('the OVF descriptor is larger than 1 MiB');
  return parseXmlTree(text, (problem) => invalidOvaError(`the OVF descriptor ${problem}`));
};

const listSystems = (envelope: XmlNode): XmlNode[] => {
  const collect = ({ children }: XmlNode): XmlNode[] =>
    children.flatMap((child) => {
      if (child.name === 'virtualsystemcollection') return collect(child);
      return child.name === 'virtualsystem' ? [child] : [];
    });
  const systems = envelope.name === 'envelope' ? collect(envelope) : [];
  if (systems.length === 0) throw invalidOvaError('the OVF descriptor does not describe a VM');
  return systems;
};

const chooseSystem = (envelope: XmlNode, requested: string | undefined) => {
  const systems = listSystems(envelope);
  const getId = (system: XmlNode) => getAttribute(system, 'id');
  const byId = systems.filter((system) => requested === undefined || getId(system) === requested);
  const [system, ...ambiguous] =
    byId.length > 0 ? byId : systems.filter((entry) => getText(entry, 'name') === requested);
  const names = toSafeText(systems.map(getId).join(', '), 300);
  if (system === undefined || ambiguous.length > 0)
    throw invalidOvaError(
      system === undefined
        ? `the OVF descriptor has no VM named ${toSafeText(requested ?? '')}`
        : `the OVF descriptor describes ${systems.length} VMs (${names}), but only one VM can be imported at a time`,
      `Choose a VM with --vm: ${names}.`,
    );
  const others = systems.filter((entry) => entry !== system);
  takeSubtrees(others);
  return { system, otherVms: others.map((entry) => `VirtualSystem (${toSafeText(getId(entry))})`) };
};

const getQuantity = (item: XmlNode | undefined, what: string): number | null => {
  const text = getText(item, 'virtualquantity');
  if (text === '') return null;
  if (/^\d{1,15}$/.test(text) && Number(text) > 0) return Number(text);
  throw invalidOvaError(`the OVF descriptor has an invalid ${what}: "${toSafeText(text)}"`);
};

const readSize = (items: readonly XmlNode[], notes: string[]) => {
  const findItem = (type: number) => items.find((item) => getResourceType(item) === type);
  for (const type of [RESOURCE_TYPES.cpu, RESOURCE_TYPES.memory])
    takeItem(findItem(type), ['virtualquantity', 'allocationunits']);
  const cpus = getQuantity(findItem(RESOURCE_TYPES.cpu), 'number of CPUs');
  const memory = findItem(RESOURCE_TYPES.memory);
  const quantity = getQuantity(memory, 'memory size');
  if (cpus === null) notes.push('The export does not state the number of CPUs. The default is 1.');
  if (quantity === null) notes.push('The export does not state the memory size. The default is 1 GiB.');
  const bytes = quantity === null ? 1024 * MIB : quantity * parseUnit(getText(memory, 'allocationunits') || 'MB');
  return { cpus: cpus ?? 1, memoryBytes: Math.ceil(bytes / MIB) * MIB };
};

/**
 * Returns a number that sorts VMware's devices as the guest finds them, or NaN. From its highest bits, a slot number has
 * the function of a PCI bridge (3 bits), the bridge (5 bits) and the device (5 bits).
 */
const takePciOrder = (item: XmlNode): number => {
  const slot = Number(takeVmwareSetting(item, 'slotinfo.pcislotnumber'));
  return slot > 0 ? 256 * ((slot >> 5) % 32) + 32 * (slot >> 10) + (slot % 32) : Number.NaN;
};

const listNics = ({ items, virtualBox, notes }: OvfSystem) => {
  // VirtualBox writes one item for each enabled adapter, and keeps the MAC addresses in its own section.
  const allAdapters = findAll(virtualBox, 'network', 'adapter');
  const adapters = allAdapters.filter((entry) => isTrue(getAttribute(entry, 'enabled')));
  takeSubtrees(allAdapters.filter((entry) => !adapters.includes(entry)));
  const getAddress = (item: XmlNode) => Number(getText(item, 'addressonparent')) || 0;
  const nicItems = items
    .filter((item) => getResourceType(item) === RESOURCE_TYPES.nic)
    .sort((a, b) => getAddress(a) - getAddress(b));
  const nics = nicItems.slice(0, MAX_SOURCE_NICS).map((item, index) => {
    const adapter = adapters[index];
    takeItem(item, ['connection', 'resourcesubtype', 'automaticallocation']);
    take(adapter, { slot: /^/, enabled: /^/, type: /^/, macaddress: /^/ });
    const model = getText(item, 'resourcesubtype') || getAttribute(adapter, 'type');
    const links = [getText(item, 'automaticallocation'), takeAttribute(adapter, 'cable')];
    const nic = {
      network: toSafeText(getText(item, 'connection')),
      vlan: null,
      mac: toMac(getText(item, 'address') || getAttribute(adapter, 'macaddress')),
      model: toSafeText(model.toLowerCase()).replace(/^virtio.*/, 'virtio'),
      isConnected: !links.some((link) => /^(false|0)$/i.test(link)),
    };
    return { item, nic, pciOrder: takePciOrder(item) };
  });
  // VMware has four PCIe bridges, and reuses the first one for further devices.
  if (nics.length > 3 && virtualBox === undefined && nics.some(({ pciOrder }) => Number.isNaN(pciOrder)))
    notes.push('The export has no PCI addresses, so the order of the NICs is a guess. Check it in the guest.');
  return sortNics(nics, notes);
};

/** Consumes a setting of VMware and returns its value, or an empty string. */
const takeVmwareSetting = (hardware: XmlNode, key: string): string => {
  const entries = [...findAll(hardware, 'config'), ...findAll(hardware, 'extraconfig')];
  const matching = entries.filter((entry) => getAttribute(entry, 'key').toLowerCase() === key);
  takeSubtrees(matching);
  return getAttribute(matching.at(-1), 'value');
};

const readFirmware = ({ hardware, items, virtualBox }: OvfSystem) => {
  const takeType = (name: string) => takeAttribute(find(virtualBox, name), 'type');
  const takeFlags = (...keys: string[]) => keys.map((key) => takeVmwareSetting(hardware, key)).some(isTrue);
  const isUefi = /efi/i.test(takeVmwareSetting(hardware, 'firmware') || takeType('firmware'));
  const tpmItem = items.find((item) => /tpm/i.test(getText(item, 'resourcesubtype')));
  takeItem(tpmItem, ['resourcesubtype', 'automaticallocation']);
  const hasVirtualBoxTpm = !/^(none)?$/i.test(takeType('trustedplatformmodule'));
  return {
    firmware: isUefi ? ('uefi' as const) : ('bios' as const),
    secureBoot: takeFlags('bootoptions.efisecurebootenabled', 'uefi.secureboot.enabled') && isUefi,
    tpm: takeFlags('vtpm.present') || tpmItem !== undefined || hasVirtualBoxTpm,
  };
};

const readSmbiosUuid = ({ system, hardware, virtualBox }: OvfSystem): string | null => {
  const virtualBoxUuid = takeAttribute(virtualBox, 'uuid') || takeAttribute(find(system, VIRTUALBOX_SECTION), 'uuid');
  if (virtualBoxUuid !== '') return toUuid(virtualBoxUuid);
  const uuid = toUuid(takeVmwareSetting(hardware, 'uuid.bios') || takeVmwareSetting(hardware, 'uuid'));
  const [, version] = /vmx-(\d+)/.exec(getText(hardware, 'system', 'virtualsystemtype')) ?? [];
  if (uuid === null || !(Number(version) >= VMWARE_REVERSED_UUID_VERSION)) return uuid;
  return uuid.replace(/^(..)(..)(..)(..)-(..)(..)-(..)(..)/, '$4$3$2$1-$6$5-$8$7');
};

const readSettings = (envelope: XmlNode, { system, virtualBox, notes }: OvfSystem): ExportedHardware['settings'] => {
  const startup = [envelope, system, find(envelope, 'virtualsystemcollection')]
    .flatMap((parent) => findAll(parent, 'startupsection', 'item'))
    .find((item) => getAttribute(item, 'id') === getAttribute(system, 'id'));
  take(startup, { id: /^/ });
  const takeNumber = (name: string) => /^\d{1,15}$/.exec(takeAttribute(startup, name))?.[0];
  // VirtualBox omits the element for local time. VMware does not export the setting.
  const rtc = find(virtualBox, 'rtc') ?? find(system, VIRTUALBOX_SECTION, 'platform', 'rtc');
  return {
    ...toStartSettings({ order: takeNumber('order'), delay: takeNumber('startdelay') }, notes),
    ...(virtualBox && { clock: takeAttribute(rtc, 'localorutc') === 'UTC' ? 'utc' : 'local' }),
  };
};

const readGuest = (system: XmlNode) => {
  const section = find(system, 'operatingsystemsection');
  takeSubtrees(findAll(system, 'operatingsystemsection'));
  const type = getAttribute(section, 'ostype') || getText(section, 'ostype');
  const id = Number(getAttribute(section, 'id'));
  const description = getText(section, 'description');
  const isWindows = type === '' ? WINDOWS_IDS.includes(id) || /windows/i.test(description) : /^(arm-)?win/i.test(type);
  const isOldWindows = /^win(dows)?( server)? ?(xp|net|200[03]|nt ?[34]|ntguest|9[58]|me|31)/i.test(
    type || description.replace(/^microsoft /i, ''),
  );
  return {
    isWindows,
    // The IDs 0 and 1 mean "unknown" and "other", and 102 is "other, 64-bit".
    isOsGuessed: type === '' ? [0, 1, 102].includes(id) : /^other(guest|_|$)/i.test(type),
    lacksAhciDriver: isOldWindows || (type === '' && WINDOWS_IDS.includes(id) && id < VISTA_ID),
    arch: /^arm-|_arm64$/i.test(type) ? ('aarch64' as const) : ('x86_64' as const),
  };
};

/** Returns the items to boot from, in order. An entry of the boot order names one item, or all items of a kind. */
const readBootOrder = ({ system, hardware, virtualBox }: OvfSystem, devices: readonly XmlNode[]): XmlNode[] => {
  const getPosition = (entry: XmlNode) => Number(getAttribute(entry, 'position'));
  const entries = [
    ...[system, hardware].flatMap((parent) => findAll(parent, 'bootordersection')),
    ...findAll(virtualBox, 'boot', 'order').toSorted((a, b) => getPosition(a) - getPosition(b)),
  ];
  const order = entries.slice(0, 64).flatMap((entry) => {
    const kind = getAttribute(entry, 'type') || getAttribute(entry, 'device');
    const id = getAttribute(entry, 'instanceid');
    const [, types = []] = BOOT_DEVICE_TYPES.find(([pattern]) => pattern.test(kind)) ?? [];
    const ofKind = devices.filter((item) => types.includes(getResourceType(item)));
    const named = ofKind.filter((item) => id === '' || getText(item, 'instanceid') === id);
    if (named.length > 0 || kind === 'None') takeSubtrees([entry]);
    return named;
  });
  return [...new Set(order)];
};

const readDevices = (vm: OvfSystem, descriptor: Parameters<typeof listDisks>[0]) => {
  const disks = listDisks(descriptor, vm.items);
  if (disks.length === 0) throw invalidOvaError('the VM in the OVF descriptor has no disk');
  const nics = listNics(vm);
  const cdTypes: readonly number[] = [RESOURCE_TYPES.cdDrive, RESOURCE_TYPES.dvdDrive];
  const cds = vm.items.filter((item) => cdTypes.includes(getResourceType(item)));
  const order = readBootOrder(vm, [...[...disks, ...nics].map(({ item }) => item), ...cds]);
  const toPosition = (index: number) => (index < 0 ? null : index);
  if (cds.some((item) => getText(item, 'hostresource') !== ''))
    vm.notes.push('The media in the CD drives are not imported. Add each ISO file as an image.');
  return {
    disks: disks.map(({ item, disk }) => ({ ...disk, bootPosition: toPosition(order.indexOf(item)) })),
    nics: nics.map(({ item, nic }) => ({ ...nic, bootPosition: toPosition(order.indexOf(item)) })),
    cdromBootPosition: toPosition(order.findIndex((item) => cds.includes(item))),
  };
};

/**
 * Lists the values that an `OvfSelection` can have for a descriptor. The preferred deployment option comes first.
 *
 * @throws AppError `OVA_INVALID`.
 */
export const listOvfChoices = (text: string) => {
  const envelope = parseEnvelope(text);
  const { chosen, all } = chooseConfiguration(envelope, undefined);
  const vms = listSystems(envelope).map((system) => {
    const id = getAttribute(system, 'id');
    return { id, name: toSafeText(getText(system, 'name') || id) };
  });
  return { vms, configurations: chosen === null ? [] : [...new Set([chosen, ...all])] };
};

/**
 * Parses a descriptor. The `part` of a disk is the name of its file.
 *
 * @throws AppError `OVA_INVALID` if the descriptor is invalid, refers to a disk by URL, or does not match `selection`.
 */
export const parseOvf = (text: string, { configuration, sourceVm }: OvfSelection = {}): ExportedHardware => {
  const envelope = parseEnvelope(text);
  const { system, otherVms } = chooseSystem(envelope, sourceVm);
  const hardware = find(system, 'virtualhardwaresection');
  if (hardware === undefined) throw invalidOvaError('the OVF descriptor does not describe the hardware of the VM');
  const { chosen, all } = chooseConfiguration(envelope, configuration);
  const items = selectItems(hardware, chosen);
  const notes: string[] = [];
  const source = { system, hardware, items, virtualBox: find(system, VIRTUALBOX_SECTION, 'hardware'), notes };
  if (all.length > 1)
    notes.push(
      `The deployment option ${toSafeText(chosen ?? '')} is used. Options: ${toSafeText(all.join(', '), 200)}.`,
    );
  if (find(system, 'productsection', 'property') !== undefined)
    notes.push('The OVF properties are not passed to the guest. An appliance can need them for its first boot.');
  take(find(system, 'annotationsection'));
  const annotation =
    takeText(system, 'annotationsection', 'annotation') || takeText(system, 'productsection', 'product');
  const id = takeAttribute(system, 'id');
  const vm = {
    format: 'ova' as const,
    name: toSafeText(takeText(system, 'name') || id),
    description: toDescription(annotation, notes),
    labels: {},
    chipset: 'other' as const,
    smbiosUuid: readSmbiosUuid(source),
    settings: readSettings(envelope, source),
    firmwareParts: { firmwareVars: null, tpmState: null },
    ...readDevices(source, { envelope, system, configuration: chosen }),
    ...readSize(items, notes),
    ...readGuest(system),
    ...readFirmware(source),
  };
  const omitted = toBoundedList([...otherVms, ...listUnconsumedOvf({ envelope, hardware, items })]);
  return { ...vm, omitted, notes: toBoundedList(notes) };
};
