/**
 * Describes a libvirt domain from the output of `virsh dumpxml` or virt-v2v. Source:
 * https://libvirt.org/formatdomain.html
 */

import type { ExportedHardware } from '../api/vm-import';
import { MIB } from '../units';
import { getLocation, type LibvirtPart, readLibvirtDevices } from './libvirt-devices';
import {
  CLOCK_OFFSET_NOTE,
  describeQemuArguments,
  invalidSourceError,
  toBoundedList,
  toDescription,
  toSafeText,
  toUuid,
} from './source-text';
import {
  find,
  findAll,
  getAttribute,
  getText,
  listUnconsumed,
  parseXmlTree,
  take,
  takeAttribute,
  takeSubtrees,
  takeText,
  type XmlListing,
  type XmlNode,
} from './xml';

export type LibvirtDomain = { readonly hardware: ExportedHardware; readonly parts: readonly LibvirtPart[] };

export const MAX_DOMAIN_XML_LENGTH = 2 ** 20;
const ANY = /^/;
/** Where the system instance of libvirt keeps the state of each domain's TPM. */
const SWTPM_DIR = '/var/lib/libvirt/swtpm';
const TPM_STATE_FILE = 'tpm2-00.permall';

/** Devices that every VM in Quorate has, with the attributes that they must have to be equivalent. */
const STANDARD_DEVICES: readonly (readonly [name: string, attributes: Readonly<Record<string, RegExp>>])[] = [
  ['controller', { type: /^(pci|usb|sata|ide|virtio-serial)$/, index: ANY, model: ANY, ports: ANY }],
  ['input', { type: /^(tablet|mouse|keyboard)$/, bus: ANY }],
  ['memballoon', { model: /^virtio/ }],
  ['audio', { type: /^none$/, id: ANY }],
];

const listing: XmlListing = {
  isContainer: ({ name }) => ['domain', 'devices', 'metadata'].includes(name),
  identify: (node) => {
    if (node.name === 'domain' || node.name === 'address') return [];
    if (node.name === 'disk')
      return [getAttribute(node, 'device').replace(/^disk$/, ''), getAttribute(find(node, 'target'), 'dev')];
    if (node.name === 'interface') return [getAttribute(find(node, 'mac'), 'address')];
    const own = ['name', 'type', 'model', 'mode'].map((name) => getAttribute(node, name));
    return [...own, getAttribute(find(node, 'model'), 'type')];
  },
};

const readSize = (domain: XmlNode) => {
  const parseCount = (text: string, what: string): number => {
    if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
    throw invalidSourceError(`the domain has an invalid ${what}: "${toSafeText(text, 20)}"`);
  };
  const toBytes = (node: XmlNode | undefined): number => {
    const unit = getAttribute(node, 'unit') || 'KiB';
    const [match, prefix, suffix = ''] = /^(?:bytes?|b|([kmgtpe])(ib|b)?)$/i.exec(unit) ?? [];
    if (match === undefined) throw invalidSourceError(`the domain uses the unknown unit "${toSafeText(unit, 20)}"`);
    const exponent = prefix === undefined ? 0 : 'kmgtpe'.indexOf(prefix.toLowerCase()) + 1;
    return parseCount(getText(node), 'memory size') * (/^b$/i.test(suffix) ? 1_000 : 1_024) ** exponent;
  };
  const current = find(domain, 'currentmemory');
  const memory = find(domain, 'memory') ?? current;
  const bytes = toBytes(memory);
  // A smaller current size is the target of the balloon, which is only listed.
  const isCurrentEqual = current !== undefined && getText(current) !== '0' && toBytes(current) === bytes;
  for (const node of [memory, isCurrentEqual ? current : undefined]) {
    takeText(node);
    takeAttribute(node, 'unit');
  }
  const vcpu = find(domain, 'vcpu');
  take(vcpu, { placement: /^static$/ });
  const maximum = takeText(vcpu) || '1';
  const cpus = parseCount(takeAttribute(vcpu, 'current') || maximum, 'number of vCPUs');
  return { cpus, maxCpus: Number(maximum), memoryBytes: Math.ceil(bytes / MIB) * MIB };
};

const readPlatform = (domain: XmlNode): Pick<ExportedHardware, 'arch' | 'chipset'> => {
  const type = find(domain, 'os', 'type');
  const kind = takeText(type);
  if (kind !== 'hvm')
    throw invalidSourceError(
      `the domain has the OS type "${toSafeText(kind)}", but only fully virtualized VMs ("hvm") can be imported`,
      'Convert a Xen guest with virt-v2v. Containers cannot be imported.',
    );
  const arch = (takeAttribute(type, 'arch') || 'x86_64').replace(/^i[3-6]86$/, 'x86_64');
  if (arch !== 'x86_64' && arch !== 'aarch64')
    throw invalidSourceError(
      `the architecture ${toSafeText(arch)} is not supported`,
      'Import an x86_64 or aarch64 VM.',
    );
  // terminology-ignore: libvirt names the attribute.
  const x86Chipset = takeAttribute(type, 'machine').includes('q35') ? 'q35' : 'i440fx';
  return { arch, chipset: arch === 'x86_64' ? x86Chipset : 'other' };
};

const readGuest = (domain: XmlNode) => {
  const system = takeAttribute(find(domain, 'metadata', 'libosinfo', 'os'), 'id');
  const isOsGuessed = system === '' || system.endsWith('/unknown');
  return {
    // Other guests rarely get Hyper-V enlightenments. Local time is no sign, because TrueNAS gives it to every guest.
    isWindows: isOsGuessed ? find(domain, 'features', 'hyperv') !== undefined : system.includes('microsoft.com/win'),
    isOsGuessed,
    lacksAhciDriver: /microsoft\.com\/win(nt\/.*|\/(xp|2k|2k3|2k3r2|9[58]|me))$/.test(system),
  };
};

const readClock = (domain: XmlNode, notes: string[]): 'utc' | 'local' => {
  const clock = find(domain, 'clock');
  const offset = getAttribute(clock, 'offset');
  take(clock, { offset: /^(utc|localtime)$/ });
  if (/^(timezone|absolute)$/.test(offset) || Number(getAttribute(clock, 'adjustment'))) notes.push(CLOCK_OFFSET_NOTE);
  return /^(localtime|timezone)$/.test(offset) || getAttribute(clock, 'basis') === 'localtime' ? 'local' : 'utc';
};

const listQemuArguments = (domain: XmlNode): string[] => [
  ...findAll(domain, 'commandline', 'arg').map((node) => getAttribute(node, 'value')),
  ...findAll(domain, 'override', 'device', 'frontend', 'property').map((node) => `${getAttribute(node, 'name')}=`),
];

const readUefi = (domain: XmlNode, arch: ExportedHardware['arch']) => {
  const os = find(domain, 'os');
  const loader = find(os, 'loader');
  const nvram = find(os, 'nvram');
  const isFlash = getAttribute(loader, 'type') === 'pflash';
  const isUefi = takeAttribute(os, 'firmware') === 'efi' || isFlash || /ovmf|aavmf|edk2/i.test(getText(loader));
  if (!isUefi) return { firmware: 'bios' as const, secureBoot: false, part: null };
  // The node provides its own firmware.
  takeText(loader);
  take(loader, { type: ANY, readonly: ANY, secure: ANY, format: ANY });
  take(nvram, { template: ANY, templateformat: ANY, type: ANY });
  takeSubtrees([...findAll(domain, 'features', 'smm'), ...findAll(nvram, 'source')]);
  const readFeature = (name: string): string => {
    const feature = findAll(os, 'firmware', 'feature').find((entry) => getAttribute(entry, 'name') === name);
    take(feature, { name: ANY });
    return takeAttribute(feature, 'enabled');
  };
  // Firmware that supports Secure Boot enforces it only with enrolled keys.
  const keys = readFeature('enrolled-keys');
  const support = readFeature('secure-boot') || getAttribute(loader, 'secure');
  const template = getAttribute(nvram, 'template');
  const hasKeys = template === '' ? support === 'yes' : /[._-](ms|secboot|snakeoil)[._-]/.test(template);
  const path = takeText(nvram);
  const location = path === '' ? getLocation(find(nvram, 'source')) : { type: 'path' as const, path };
  const format = takeAttribute(nvram, 'format') || 'raw';
  return {
    firmware: 'uefi' as const,
    secureBoot: arch === 'x86_64' && (keys === '' ? hasKeys : keys === 'yes'),
    part: location && ({ id: 'nvram', kind: 'firmwareVars', format, location } satisfies LibvirtPart),
  };
};

const readTpm = (domain: XmlNode, uuid: string | null): { tpm: boolean; part: LibvirtPart | null } => {
  const device = findAll(domain, 'devices', 'tpm').find((entry) => {
    const backend = find(entry, 'backend');
    return getAttribute(backend, 'type') === 'emulator' && getAttribute(backend, 'version') !== '1.2';
  });
  if (device === undefined) return { tpm: false, part: null };
  const backend = find(device, 'backend');
  take(device, { model: /^tpm-crb$/ });
  take(backend, { type: ANY, version: ANY, persistent_state: ANY });
  const source = find(backend, 'source');
  const defaultDir = uuid === null ? '' : `${SWTPM_DIR}/${uuid}/tpm2`;
  const place = takeAttribute(source, 'path') || defaultDir;
  const path = takeAttribute(source, 'type') === 'file' ? place : `${place}/${TPM_STATE_FILE}`;
  // The key of an encrypted state is a secret of the source's host.
  if (place === '' || find(backend, 'encryption') !== undefined) return { tpm: true, part: null };
  return { tpm: true, part: { id: 'tpm', kind: 'tpmState', format: 'raw', location: { type: 'path', path } } };
};

/** Consumes the elements whose values describe what every VM in Quorate has. */
const takeEquivalents = (domain: XmlNode): void => {
  take(domain, { type: ANY, id: ANY });
  for (const name of ['acpi', 'apic', 'pae', 'gic']) take(find(domain, 'features', name));
  if (getText(domain, 'on_poweroff') === 'destroy') takeText(domain, 'on_poweroff');
  if (getText(domain, 'on_reboot') === 'restart') takeText(domain, 'on_reboot');
  for (const state of find(domain, 'pm')?.children ?? []) take(state, { enabled: /^no$/ });
  const devices = find(domain, 'devices');
  takeText(devices, 'emulator');
  for (const [name, attributes] of STANDARD_DEVICES)
    for (const device of findAll(devices, name)) {
      if (!Object.entries(attributes).every(([key, pattern]) => pattern.test(getAttribute(device, key)))) continue;
      take(device, attributes);
      // These elements describe the layout of the buses, like the addresses below.
      takeSubtrees(['model', 'target', 'master'].flatMap((child) => findAll(device, child)));
    }
  const isAgent = (channel: XmlNode) => getAttribute(find(channel, 'target'), 'name') === 'org.qemu.guest_agent.0';
  const isTerminal = (port: XmlNode) =>
    getAttribute(port, 'type') === 'pty' && getAttribute(find(port, 'target'), 'type') !== 'virtio';
  const isRandom = (rng: XmlNode) => getAttribute(find(rng, 'backend'), 'model') !== 'egd';
  const standard = [
    ...findAll(devices, 'channel').filter(isAgent),
    ...['serial', 'console'].flatMap((name) => findAll(devices, name).slice(0, 1).filter(isTerminal)),
    ...findAll(devices, 'rng').slice(0, 1).filter(isRandom),
  ];
  for (const device of standard) {
    take(device, { type: ANY, model: ANY, tty: ANY });
    takeSubtrees(['source', 'target', 'backend'].flatMap((child) => findAll(device, child)));
  }
  // One entry for all addresses and aliases replaces an entry for each device.
  for (const device of devices?.children ?? [])
    if (device.consumed.size > 0) takeSubtrees([...findAll(device, 'address'), ...findAll(device, 'alias')]);
};

/**
 * Parses the XML of a domain. Each `part` of the description is the ID of an entry of `parts`. The description itself
 * contains no path.
 *
 * @throws AppError `IMPORT_SOURCE_INVALID`.
 */
export const parseLibvirtDomain = (xml: string): LibvirtDomain => {
  if (xml.length > MAX_DOMAIN_XML_LENGTH) throw invalidSourceError('the domain XML is larger than 1 MiB');
  const domain = parseXmlTree(xml, (problem) => invalidSourceError(`the domain XML ${problem}`));
  if (domain.name !== 'domain')
    throw invalidSourceError(`the XML describes a <${toSafeText(domain.sourceName)}>, and not a libvirt <domain>`);
  const notes: string[] = [];
  const platform = readPlatform(domain);
  const uuid = toUuid(takeText(domain, 'uuid'));
  const { part: variables, ...firmware } = readUefi(domain, platform.arch);
  const { part: tpmState, tpm } = readTpm(domain, uuid);
  const { parts, ...devices } = readLibvirtDevices(domain, { chipset: platform.chipset, notes });
  const { maxCpus, ...size } = readSize(domain);
  const texts = [takeText(domain, 'title'), takeText(domain, 'description')];
  const vm = {
    format: 'libvirt' as const,
    name: toSafeText(takeText(domain, 'name')),
    description: toDescription(texts.join('\n'), notes),
    labels: {},
    smbiosUuid: toUuid(takeText(domain, 'hwuuid')) ?? uuid,
    settings: { clock: readClock(domain, notes) },
    tpm,
    firmwareParts: { firmwareVars: variables?.id ?? null, tpmState: tpmState?.id ?? null },
    ...size,
    ...platform,
    ...readGuest(domain),
    ...firmware,
    ...devices,
  };
  if (Number(getAttribute(domain, 'id')) > 0)
    notes.push('The XML is that of a running domain. Shut the domain down first, or its copied disks can be corrupt.');
  if (find(domain, 'os', 'kernel') !== undefined)
    notes.push('The domain boots a kernel from its host. The imported VM boots only if a disk has a boot loader.');
  notes.push(...describeQemuArguments(listQemuArguments(domain).join(' ')));
  takeEquivalents(domain);
  const hasAddresses = find(domain, 'devices')?.children.some((device) => find(device, 'address') !== undefined);
  const omitted = toBoundedList([
    ...listUnconsumed(domain, listing),
    maxCpus > size.cpus && `vcpu (CPU hotplug up to ${maxCpus} vCPUs)`,
    hasAddresses === true && 'address (of each device)',
  ]);
  return {
    hardware: { ...vm, omitted, notes: toBoundedList(notes) },
    parts: [...parts, ...[variables, tpmState].flatMap((part) => part ?? [])],
  };
};
