/** Reads the disks, NICs and boot order of a Proxmox VE VM. Omitted values have the defaults of qm.conf(5). */

import {
  type ExportedDisk,
  ExportedDnsSchema,
  type ExportedHardware,
  type ExportedNic,
  IpConfigSchema,
  MAX_SOURCE_NICS,
} from '../api/vm-import';
import { MAX_DISKS, VlanSchema } from '../vms/vm';
import type { Properties, ProxmoxConfig } from './proxmox-config';
import {
  describePassedThroughDisk,
  getAtaSerial,
  invalidSourceError,
  toMac,
  toSafeText,
  toTrunks,
  toWwn,
} from './source-text';
import type { VmaDevice } from './vma-header';

/** `notes` collects sentences for the user. */
export type ProxmoxSource = {
  readonly config: ProxmoxConfig;
  readonly devices: readonly VmaDevice[];
  readonly notes: string[];
};

type Guest = Pick<ExportedHardware, 'chipset' | 'isWindows'>;

const DRIVE_KEY = /^(ide|sata|scsi|virtio)\d+$/;
const NIC_KEY = /^net\d+$/;
/** The order in which Proxmox VE tries the drives if the configuration does not list them. */
const BUS_ORDER = ['ide', 'scsi', 'virtio', 'sata'] as const;
/** The ports of q35's SATA controller that take the place of `ide0` to `ide3`. */
const Q35_IDE_PORTS = [0, 2, 1, 3];
const TRUE = /^(1|on|yes|true)$/i;
export const FALSE = /^(0|off|no|false)$/i;

export const isOn = (value: string | undefined): boolean => TRUE.test(value ?? '');

const getBusName = (key: string) => BUS_ORDER.find((bus) => key.startsWith(bus)) ?? 'sata';
const openDrive = (config: ProxmoxConfig, key: string): Properties => config.open(key, 'file');
const getVolume = (drive: Properties): string => drive.get('file') ?? drive.get('volume') ?? '';
const isCloudInit = (drive: Properties): boolean => /[:/](vm-\d+-)?cloudinit(\.\w+)?$/.test(getVolume(drive));
const isCd = (drive: Properties): boolean => drive.get('media') === 'cdrom' || /^(cdrom|none)$/.test(getVolume(drive));

/** Consumes the properties that only say where Proxmox VE stores a volume. */
export const takeVolume = (drive: Properties): void => {
  for (const name of ['file', 'volume', 'size', 'format']) drive.take(name);
};

const listDrives = (config: ProxmoxConfig): string[] =>
  config.listKeys(DRIVE_KEY).sort((a, b) => BUS_ORDER.indexOf(getBusName(a)) - BUS_ORDER.indexOf(getBusName(b)));

/** Returns the keys of the boot devices. The old syntax has the letters c (disk), d (CD drive) and n (network). */
const readBootOrder = (config: ProxmoxConfig): string[] => {
  const boot = config.open('boot', 'legacy');
  const order = boot.take('order');
  const bootDisk = config.take('bootdisk');
  if (order !== undefined) return order.split(/[;\s]+/);
  const drives = listDrives(config);
  const cds = drives.filter((key) => isCd(openDrive(config, key)));
  const disks = drives.filter((key) => !cds.includes(key));
  const keys: Record<string, string[]> = {
    c: bootDisk === undefined ? disks : [bootDisk],
    d: cds,
    n: config.listKeys(NIC_KEY),
  };
  return [...(boot.take('legacy', /^[cdn]{1,4}$/) ?? boot.get('legacy') ?? 'cdn')].flatMap((kind) => keys[kind] ?? []);
};

const toPosition = (order: readonly string[], key: string): number | null =>
  order.includes(key) ? order.indexOf(key) : null;

/** Returns the serial number of a disk that has none in the configuration. Names in /dev/disk/by-id depend on it. */
const getDefaultSerial = (key: string, { chipset }: Guest): string | null => {
  const index = Number(/\d+/.exec(key));
  return {
    virtio: null,
    scsi: `drive-${key}`,
    ide: getAtaSerial(chipset === 'q35' ? 2 * (Q35_IDE_PORTS[index] ?? index) : index),
    // Proxmox VE adds its own SATA controller.
    sata: getAtaSerial((chipset === 'q35' ? 12 : 4) + 2 * index),
  }[getBusName(key)];
};

/**
 * Returns an empty disk in place of a disk that is excluded from backups, so that the later disks keep their positions.
 * Returns null for a device of the host, or if `canBeEmpty` is false.
 */
const readExcludedDisk = ({ config, notes }: ProxmoxSource, key: string, canBeEmpty: boolean) => {
  const drive = openDrive(config, key);
  // Otherwise an archive without one of its disks would be imported as a VM that silently lacks data.
  if (!FALSE.test(drive.get('backup') ?? ''))
    throw invalidSourceError(`the VMA file is incomplete: it does not contain the disk ${key}`);
  const [, number, unit = ''] = /^(\d{1,15}(?:\.\d+)?)([KMGT]?)$/.exec(drive.get('size') ?? '') ?? [];
  const capacityBytes = Math.ceil(Number(number) * 1_024 ** ['', 'K', 'M', 'G', 'T'].indexOf(unit));
  const isEmpty = canBeEmpty && capacityBytes > 0 && capacityBytes <= 2 ** 46 && !getVolume(drive).startsWith('/');
  const outcome = isEmpty
    ? 'The VM gets an empty disk in its place, which is excluded from backups'
    : 'The VM lacks that disk, and later disks can get other names in the guest';
  notes.push(
    `The backup does not contain the disk ${key}. ${outcome}. To import the data, enable its backup in Proxmox VE.`,
  );
  if (!isEmpty) {
    config.explain(key, 'disk that is excluded from backups');
    return null;
  }
  drive.take('backup');
  return { part: null, capacityBytes, backup: false as const };
};

const readDisk = (
  source: ProxmoxSource,
  key: string,
  { guest, canBeEmpty }: { readonly guest: Guest; readonly canBeEmpty: boolean },
): Omit<ExportedDisk, 'bootPosition'> | null => {
  const { config, devices, notes } = source;
  const drive = openDrive(config, key);
  const device = devices.find(({ name }) => name === `drive-${key}`);
  const content = device
    ? { part: device.name, capacityBytes: device.sizeBytes }
    : readExcludedDisk(source, key, canBeEmpty);
  if (content === null) return null;
  takeVolume(drive);
  // By default, a disk in Quorate is backed up, passes on discard requests, and uses an I/O thread if its bus allows that.
  drive.take('media', /^disk$/);
  drive.take('backup', TRUE);
  drive.take('discard', /^on$/);
  drive.take('iothread');
  const busName = getBusName(key);
  const isVirtioScsi = busName === 'scsi' && /^virtio-scsi/.test(config.get('scsihw') ?? '');
  const serial = drive
    .take('serial')
    ?.replace(/%([2-7][0-9a-f])/gi, (_, hex) => String.fromCharCode(Number(`0x${hex}`)));
  const isPassedThrough = isOn(drive.get('scsiblock'));
  if (isPassedThrough) notes.push(describePassedThroughDisk(key));
  return {
    name: key,
    ...content,
    bus: isVirtioScsi ? 'virtio-scsi' : busName,
    wwn: toWwn(drive.take('wwn', /^0x[0-9a-f]{16}$/i) ?? ''),
    serial: serial ? toSafeText(serial) : getDefaultSerial(key, guest),
    hasCustomModel: isPassedThrough || ['model', 'vendor', 'product'].some((name) => drive.get(name)) || undefined,
  };
};

/** Consumes an empty CD drive, because every VM has one. A medium is only listed. */
const readCd = ({ config }: ProxmoxSource, key: string): void => {
  const drive = openDrive(config, key);
  if (isCloudInit(drive)) config.explain(key, 'cloud-init drive');
  else if (getVolume(drive) === 'none') config.take(key);
  else config.explain(key, `CD medium ${toSafeText(getVolume(drive).replace(/^.*[/:]/, ''))}`);
};

/** Reads the network settings of the cloud-init drive. Returns null, and consumes nothing, unless all can be converted. */
const readCloudInit = ({ config, notes }: ProxmoxSource, nicKeys: readonly string[], { isWindows }: Guest) => {
  const toKey = (nicKey: string) => nicKey.replace('net', 'ipconfig');
  const configured = nicKeys.filter((nicKey) => config.get(toKey(nicKey)));
  const ipConfigs = configured.map((nicKey) => {
    const { get } = config.open(toKey(nicKey));
    const values = Object.fromEntries(['ip', 'gw', 'ip6', 'gw6'].map((name) => [name, get(name)?.trim()]));
    return IpConfigSchema.safeParse({ ...values, name: nicKey.replace('net', 'eth') }).data;
  });
  const split = (key: string) => config.get(key)?.match(/[^\s,;]+/g) ?? [];
  const dns = ExportedDnsSchema.safeParse({ addresses: split('nameserver'), search: split('searchdomain') }).data;
  const obstacle = [
    /\bnetwork=/.test(config.get('cicustom') ?? '') && 'a snippet that is not in the backup replaces them',
    configured.length === 0 && 'no NIC has an ipconfig setting',
    isWindows && 'Cloudbase-Init would set up the guest again',
    (dns === undefined || ipConfigs.includes(undefined)) && 'a value is not valid',
  ].find((reason) => reason !== false);
  if (obstacle !== undefined) {
    notes.push(
      `The cloud-init drive is not imported. Its addresses are not converted, because ${obstacle}. If the guest needs them, configure them in the guest or in the VM's cloud-init settings.`,
    );
    return null;
  }
  for (const key of [...configured.map(toKey), 'nameserver', 'searchdomain']) config.take(key);
  return { dns, ipConfigs: new Map(configured.map((nicKey, index) => [nicKey, ipConfigs[index]])) };
};

const readNic = ({ config, notes }: ProxmoxSource, key: string): Omit<ExportedNic, 'bootPosition'> => {
  const nic = config.open(key, 'model');
  // "virtio=MAC" is short for "model=virtio,macaddr=MAC".
  const [, shortForm] = /(?:^|,)(?!macaddr=)([\w-]+)=(?:[0-9a-f]{2}:){5}/i.exec(config.get(key) ?? '') ?? [];
  const address = nic.take(shortForm ?? 'macaddr');
  const tag = nic.take('tag');
  const vlan = tag === undefined ? null : VlanSchema.safeParse(Number(tag)).data;
  if (vlan === undefined) throw invalidSourceError(`${key} has the invalid VLAN tag "${toSafeText(tag ?? '')}"`);
  const trunks = toTrunks(nic.get('trunks')?.split(';') ?? []);
  if (trunks !== undefined) nic.take('trunks');
  nic.take('firewall', FALSE);
  if (isOn(nic.get('firewall')))
    notes.push('The firewall rules of Proxmox VE are not imported. Create security groups to replace them.');
  return {
    network: toSafeText(nic.take('bridge') ?? 'user'),
    vlan,
    trunks,
    mac: toMac(address ?? ''),
    model: toSafeText(shortForm ?? nic.take('model') ?? '').toLowerCase(),
    isConnected: !isOn(nic.take('link_down')),
  };
};

/**
 * Returns the disks, starting with the bus of the boot disk, and the NICs.
 *
 * @throws AppError `IMPORT_SOURCE_INVALID`.
 */
export const readProxmoxDevices = (
  source: ProxmoxSource,
  guest: Guest,
): Pick<ExportedHardware, 'disks' | 'nics' | 'dns' | 'cdromBootPosition'> => {
  const { config } = source;
  const order = readBootOrder(config);
  const drives = listDrives(config);
  const cds = drives.filter((key) => isCd(openDrive(config, key)) || isCloudInit(openDrive(config, key)));
  for (const key of cds) readCd(source, key);
  const diskKeys = drives.filter((key) => !cds.includes(key));
  const bootKey = order.find((key) => diskKeys.includes(key)) ?? diskKeys[0] ?? '';
  const bootBus = getBusName(bootKey);
  diskKeys.sort((a, b) => Number(getBusName(b) === bootBus) - Number(getBusName(a) === bootBus));
  const disks: ExportedDisk[] = [];
  for (const key of diskKeys) {
    // The first disk of a VM cannot be excluded from backups.
    const disk = readDisk(source, key, { guest, canBeEmpty: disks.length > 0 && diskKeys.length <= MAX_DISKS });
    if (disk !== null) disks.push({ ...disk, bootPosition: toPosition(order, key) });
    if (key === bootKey && (disk === null || disk.backup === false))
      source.notes.push(`${key} is the boot disk, so the VM probably cannot boot.`);
  }
  if (disks.length === 0) throw invalidSourceError('the backup contains no disk', 'Enable the backup of a disk.');
  if (disks.length > MAX_DISKS)
    throw invalidSourceError(
      `the VM has ${disks.length} disks, but the limit is ${MAX_DISKS}`,
      'Exclude disks from the backup with "backup=0".',
    );
  config.take('scsihw', disks.some(({ bus }) => bus === 'scsi') ? /^virtio-scsi/ : /^/);
  const nicKeys = config.listKeys(NIC_KEY).slice(0, MAX_SOURCE_NICS);
  const cloudInit = cds.some((key) => isCloudInit(openDrive(config, key)))
    ? readCloudInit(source, nicKeys, guest)
    : null;
  const nics = nicKeys.map((key) => ({
    ...readNic(source, key),
    ipConfig: cloudInit?.ipConfigs.get(key),
    bootPosition: toPosition(order, key),
  }));
  return {
    disks,
    nics,
    dns: cloudInit?.dns,
    cdromBootPosition: toPosition(order, order.find((key) => cds.includes(key)) ?? '\0'),
  };
};
