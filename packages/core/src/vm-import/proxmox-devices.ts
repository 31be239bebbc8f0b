/** Reads the disks, NICs and boot order of a Proxmox VE VM. Omitted values have the defaults of qm.conf(5). */
import type { ExportedDisk, ExportedHardware, ExportedNic } from '../api/vm-import';
import { MAX_DISKS, MAX_NICS, VlanSchema } from '../vms/vm';
import type { Properties, ProxmoxConfig } from './proxmox-config';
import { invalidSourceError, toMac, toSafeText } from './source-text';
import type { VmaDevice } from './vma-header';

/** `notes` collects sentences for the user. */
export type ProxmoxSource = {
  readonly config: ProxmoxConfig;
  readonly devices: readonly VmaDevice[];
  readonly notes: string[];
};

const DRIVE_KEY = /^(ide|sata|scsi|virtio)\d+$/;
const NIC_KEY = /^net\d+$/;
/** The order in which Proxmox VE tries the drives if the configuration does not list them. */
const BUS_ORDER = ['ide', 'scsi', 'virtio', 'sata'] as const;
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

const readDisk = (
  { config, devices, notes }: ProxmoxSource,
  key: string,
): Omit<ExportedDisk, 'bootPosition'> | null => {
  const drive = openDrive(config, key);
  const device = devices.find(({ name }) => name === `drive-${key}`);
  if (device === undefined) {
    // Otherwise an archive without one of its disks would be imported as a VM that silently lacks data.
    if (!FALSE.test(drive.get('backup') ?? ''))
      throw invalidSourceError(`the VMA file is incomplete: it does not contain the disk ${key}`);
    config.explain(key, 'disk that is excluded from backups');
    notes.push(`The backup does not contain the disk ${key}. To import it, enable its backup in Proxmox VE.`);
    return null;
  }
  takeVolume(drive);
  // Every disk in Quorate is backed up, passes on discard requests, and uses an I/O thread if its bus allows that.
  drive.take('media', /^disk$/);
  drive.take('backup', TRUE);
  drive.take('discard', /^on$/);
  drive.take('iothread');
  const busName = getBusName(key);
  const isVirtioScsi = busName === 'scsi' && /^virtio-scsi/.test(config.get('scsihw') ?? '');
  const serial = drive
    .take('serial')
    ?.replace(/%([2-7][0-9a-f])/gi, (_, hex) => String.fromCharCode(Number(`0x${hex}`)));
  // Linux names a SCSI disk without a serial number after its drive in /dev/disk/by-id, and GRUB's settings use that.
  const defaultSerial = busName === 'scsi' ? device.name : null;
  return {
    name: key,
    part: device.name,
    capacityBytes: device.sizeBytes,
    bus: isVirtioScsi ? 'virtio-scsi' : busName,
    serial: serial ? toSafeText(serial) : defaultSerial,
  };
};

/** Consumes an empty CD drive, because every VM has one. A medium is only listed. */
const readCd = ({ config, notes }: ProxmoxSource, key: string): void => {
  const drive = openDrive(config, key);
  if (isCloudInit(drive)) {
    config.explain(key, 'cloud-init drive');
    notes.push(
      'The cloud-init drive is not imported. If the guest gets its network settings from that drive, provide them with "quorate vm cloud-init set".',
    );
  } else if (getVolume(drive) === 'none') config.take(key);
  else config.explain(key, `CD medium ${toSafeText(getVolume(drive).replace(/^.*[/:]/, ''))}`);
};

const readNic = ({ config, notes }: ProxmoxSource, key: string): Omit<ExportedNic, 'bootPosition'> => {
  const nic = config.open(key, 'model');
  // "virtio=MAC" is short for "model=virtio,macaddr=MAC".
  const [, shortForm] = /(?:^|,)(?!macaddr=)([\w-]+)=(?:[0-9a-f]{2}:){5}/i.exec(config.get(key) ?? '') ?? [];
  const address = nic.take(shortForm ?? 'macaddr');
  const tag = nic.take('tag');
  const vlan = tag === undefined ? null : VlanSchema.safeParse(Number(tag)).data;
  if (vlan === undefined) throw invalidSourceError(`${key} has the invalid VLAN tag "${toSafeText(tag ?? '')}"`);
  nic.take('firewall', FALSE);
  if (isOn(nic.get('firewall')))
    notes.push('The firewall rules of Proxmox VE are not imported. Create security groups to replace them.');
  return {
    network: toSafeText(nic.take('bridge') ?? 'user'),
    vlan,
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
): Pick<ExportedHardware, 'disks' | 'nics' | 'cdromBootPosition'> => {
  const { config } = source;
  const order = readBootOrder(config);
  const drives = listDrives(config);
  const cds = drives.filter((key) => isCd(openDrive(config, key)) || isCloudInit(openDrive(config, key)));
  for (const key of cds) readCd(source, key);
  const diskKeys = drives.filter((key) => !cds.includes(key));
  const bootBus = getBusName(order.find((key) => diskKeys.includes(key)) ?? diskKeys[0] ?? '');
  const disks = diskKeys
    .sort((a, b) => Number(getBusName(b) === bootBus) - Number(getBusName(a) === bootBus))
    .flatMap((key) => readDisk(source, key) ?? [])
    .map((disk) => ({ ...disk, bootPosition: toPosition(order, disk.name) }));
  if (disks.length === 0) throw invalidSourceError('the backup contains no disk', 'Enable the backup of a disk.');
  if (disks.length > MAX_DISKS)
    throw invalidSourceError(
      `the VM has ${disks.length} disks, but the limit is ${MAX_DISKS}`,
      'Exclude disks from the backup with "backup=0".',
    );
  config.take('scsihw', disks.some(({ bus }) => bus === 'scsi') ? /^virtio-scsi/ : /^/);
  const nicKeys = config.listKeys(NIC_KEY);
  for (const key of nicKeys.slice(MAX_NICS)) config.explain(key, `a VM can have ${MAX_NICS} NICs`);
  const nics = nicKeys
    .slice(0, MAX_NICS)
    .map((key) => ({ ...readNic(source, key), bootPosition: toPosition(order, key) }));
  return { disks, nics, cdromBootPosition: toPosition(order, order.find((key) => cds.includes(key)) ?? '\0') };
};
