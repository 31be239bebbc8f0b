/** Describes the VM in a backup of Proxmox VE. Omitted keys have the defaults of qm.conf(5). */
import type { ExportedHardware } from '../api/vm-import';
import { LabelKeySchema, MAX_LABELS } from '../resources/metadata';
import { type ProxmoxConfig, parseProxmoxConfig } from './proxmox-config';
import { FALSE, isOn, type ProxmoxSource, readProxmoxDevices, takeVolume } from './proxmox-devices';
import {
  CLOCK_OFFSET_NOTE,
  describeQemuArguments,
  invalidSourceError,
  LAST_START_ORDER,
  toBoundedList,
  toDescription,
  toSafeText,
  toStartSettings,
  toUuid,
} from './source-text';
import type { VmaHeader } from './vma-header';

const CONFIG_FILE = 'qemu-server.conf';
const FIREWALL_FILE = 'qemu-server.fw';
const DEFAULT_MEMORY_MIB = 512;
const WINDOWS_TYPES = /^(wxp|w2k\d?|wvista|win\d+)$/;

const toCount = (name: string, text: string | undefined, fallback: number): number => {
  if (text === undefined) return fallback;
  if (/^[1-9]\d{0,6}$/.test(text)) return Number(text);
  throw invalidSourceError(`the configuration of the VM has an invalid value for ${name}: "${toSafeText(text, 20)}"`);
};

const readSize = (config: ProxmoxConfig) => {
  const maxCpus = toCount('sockets', config.get('sockets'), 1) * toCount('cores', config.get('cores'), 1);
  const cpus = toCount('vcpus', config.take('vcpus'), maxCpus);
  // A VM in Quorate has one socket, and no spare slots for vCPUs.
  config.take('sockets', /^1$/);
  config.explain('sockets', 'CPU topology');
  if (cpus === maxCpus) config.take('cores');
  else config.explain('cores', `CPU hotplug up to ${maxCpus} vCPUs`);
  const memoryMib = toCount('memory', config.open('memory', 'current').take('current'), DEFAULT_MEMORY_MIB);
  return { cpus, memoryBytes: memoryMib * 2 ** 20 };
};

const readPlatform = (config: ProxmoxConfig): Pick<ExportedHardware, 'arch' | 'chipset'> => {
  // terminology-ignore: Proxmox VE names the key.
  const type = config.open('machine', 'type').take('type') ?? '';
  const arch = config.take('arch') ?? (type.startsWith('virt') ? 'aarch64' : 'x86_64');
  if (arch !== 'x86_64' && arch !== 'aarch64')
    throw invalidSourceError(
      `the architecture ${toSafeText(arch)} is not supported`,
      'Import an x86_64 or aarch64 VM.',
    );
  const x86Chipset = type.includes('q35') ? 'q35' : 'i440fx';
  return { arch, chipset: arch === 'x86_64' ? x86Chipset : 'other' };
};

const readGuest = (config: ProxmoxConfig) => {
  const type = config.take('ostype') ?? 'other';
  return {
    isWindows: WINDOWS_TYPES.test(type),
    isOsGuessed: type === 'other',
    lacksAhciDriver: /^(wxp|w2k|w2k3)$/.test(type),
  };
};

const readFirmware = ({ config, devices }: ProxmoxSource) => {
  const takePart = (key: string, names: readonly string[]): string | null => {
    const part = devices.find(({ name }) => names.includes(name))?.name ?? null;
    if (part !== null) takeVolume(config.open(key, 'file'));
    return part;
  };
  const isUefi = config.take('bios', /^(ovmf|seabios)$/) === 'ovmf';
  const efiDisk = config.open('efidisk0', 'file');
  // The type and the certificates describe the content of the variable store.
  if (isUefi) for (const name of ['efitype', 'ms-cert']) efiDisk.take(name);
  const secureBoot = isUefi && isOn(efiDisk.take('pre-enrolled-keys'));
  const tpm = config.open('tpmstate0', 'file').take('version', /^v2\.0$/) !== undefined;
  if (!tpm) config.explain('tpmstate0', 'TPM 1.2');
  return {
    firmware: isUefi ? ('uefi' as const) : ('bios' as const),
    secureBoot,
    tpm,
    firmwareParts: {
      firmwareVars: isUefi ? takePart('efidisk0', ['drive-efidisk0']) : null,
      tpmState: tpm ? takePart('tpmstate0', ['drive-tpmstate0-backup', 'drive-tpmstate0']) : null,
    },
  };
};

/** Each tag becomes a label with an empty value. */
const readTags = (config: ProxmoxConfig) => {
  const tags = [...new Set((config.take('tags') ?? '').split(/[;,\s]+/).filter((tag) => tag !== ''))];
  const valid = new Set(tags.filter((tag) => LabelKeySchema.safeParse(tag).success).slice(0, MAX_LABELS));
  return {
    labels: Object.fromEntries([...valid].map((tag) => [tag, ''])),
    omittedTags: tags.filter((tag) => !valid.has(tag)).map((tag) => `tag ${toSafeText(tag)}`),
  };
};

const readSettings = ({ config, notes }: ProxmoxSource, isWindows: boolean): ExportedHardware['settings'] => {
  const startup = config.open('startup', 'order');
  const localtime = config.take('localtime');
  const isLocal = localtime === undefined ? isWindows : isOn(localtime);
  if (config.get('startdate') !== config.take('startdate', /^now$/)) notes.push(CLOCK_OFFSET_NOTE);
  return {
    clock: isLocal ? 'local' : 'utc',
    // Proxmox VE starts the VMs without an order last.
    startOrder: LAST_START_ORDER,
    ...toStartSettings({ order: startup.take('order', /^\d{1,15}$/), delay: startup.take('up', /^\d{1,15}$/) }, notes),
    ...(isOn(config.take('protection')) && { deletionProtection: true }),
  };
};

/** Consumes the keys whose values describe what every VM in Quorate has. */
const takeEquivalents = (config: ProxmoxConfig): void => {
  config.open('agent', 'enabled').take('enabled');
  config.take('serial0', /^socket$/);
  config.take('vga', /^(type=)?std$/);
  for (const key of ['numa', 'template']) config.take(key, FALSE);
  for (const key of ['acpi', 'kvm', 'tablet']) config.take(key, /^1$/);
  // These keys describe the file and not the VM.
  for (const key of ['meta', 'digest', 'parent']) config.take(key);
};

/**
 * Describes the VM in a VMA file. Each `part` is the name of one of the file's devices. Hooks, QEMU arguments and
 * passed-through devices appear only in `omitted`.
 *
 * @throws AppError `IMPORT_SOURCE_INVALID` if the configuration is missing or invalid, or a disk is missing.
 */
export const describeVma = ({ files, devices }: Pick<VmaHeader, 'files' | 'devices'>): ExportedHardware => {
  const text = files.get(CONFIG_FILE);
  if (text === undefined) throw invalidSourceError(`the VMA file does not contain a VM configuration (${CONFIG_FILE})`);
  const config = parseProxmoxConfig(text);
  const notes: string[] = [];
  const source = { config, devices, notes };
  const smbios = config.open('smbios1');
  const smbiosUuid = toUuid(smbios.get('uuid') ?? '');
  if (smbiosUuid !== null) for (const name of ['uuid', 'base64']) smbios.take(name);
  const { labels, omittedTags } = readTags(config);
  const guest = readGuest(config);
  const platform = readPlatform(config);
  const vm = {
    format: 'proxmox' as const,
    name: toSafeText(config.take('name') ?? ''),
    description: toDescription(config.description, notes),
    labels,
    smbiosUuid,
    settings: readSettings(source, guest.isWindows),
    ...readSize(config),
    ...guest,
    ...platform,
    ...readFirmware(source),
    ...readProxmoxDevices(source, { ...guest, ...platform }),
  };
  takeEquivalents(config);
  notes.push(...describeQemuArguments(config.get('args') ?? ''));
  if (isOn(config.get('onboot')))
    notes.push('Quorate has no "onboot" setting. After a host reboot, the VMs that were running start again.');
  const parts = [...vm.disks.map(({ part }) => part), ...Object.values(vm.firmwareParts)];
  const otherFiles = [...files.keys()].filter((name) => name !== CONFIG_FILE);
  const omitted = toBoundedList([
    ...devices.filter(({ name }) => !parts.includes(name)).map(({ name }) => `device ${name} in the backup`),
    ...otherFiles.map((name) => (name === FIREWALL_FILE ? `${name} (firewall rules)` : `file ${toSafeText(name)}`)),
    ...config.listUnconsumed(),
    ...omittedTags,
  ]);
  return { ...vm, omitted, notes: toBoundedList(notes) };
};
