/** Chooses the bus, the serial number and the WWN of each disk of an imported VM. Pure. */
import type { ExportedDisk, ExportedHardware, VmImportPlan } from '../api/vm-import';
import { DiskSerialSchema } from '../vms/vm';
import { DISK_BUSES } from '../vms/vm-disks';
import type { VmSettings } from '../vms/vm-settings';

type PlannedDisk = VmImportPlan['disks'][number];
type DiskBus = PlannedDisk['bus'];
type Guest = Pick<ExportedHardware, 'lacksAhciDriver'> & {
  readonly isArm: boolean;
  readonly profile: VmSettings['profile'];
};

const SOURCE_BUS_LABELS = {
  virtio: 'VirtIO',
  'virtio-scsi': 'VirtIO SCSI',
  scsi: 'an emulated SCSI controller',
  sata: 'SATA',
  ide: 'IDE',
  other: 'a bus that Quorate does not have',
} satisfies Record<ExportedDisk['bus'], string>;
const EQUIVALENT_BUSES: Partial<Record<ExportedDisk['bus'], DiskBus>> = {
  virtio: 'virtio',
  'virtio-scsi': 'scsi',
  sata: 'sata',
};
/** The bus on which a disk keeps its name in /dev/disk/by-id. */
const BUSES_WITH_SAME_NAME: typeof EQUIVALENT_BUSES = { ...EQUIVALENT_BUSES, scsi: 'scsi', ide: 'sata' };

const chooseBus = ({ bus }: ExportedDisk, { isArm, profile }: Guest): DiskBus => {
  // An aarch64 VM has no SATA controller.
  if (isArm) return bus === 'virtio' ? 'virtio' : 'scsi';
  // Linux and the BSDs include a driver for virtio-scsi. Windows includes one only for SATA.
  return EQUIVALENT_BUSES[bus] ?? (bus === 'scsi' && profile === 'linux' ? 'scsi' : 'sata');
};

const describeDriver = ({ bus, sectorFormat }: PlannedDisk, { isArm, profile, lacksAhciDriver }: Guest): string => {
  if (bus !== 'sata')
    return isArm || lacksAhciDriver || sectorFormat === '4kn'
      ? 'The guest needs the virtio driver for that bus.'
      : 'If the guest has no virtio driver at boot, choose the disk bus SATA (--disk-bus sata).';
  if (lacksAhciDriver)
    return "This version of Windows has no AHCI driver, and will not boot without a vendor's driver. Before the import, install Intel's AHCI driver for ICH9, or the virtio driver for --disk-bus virtio.";
  return profile === 'windows'
    ? 'Windows must load its AHCI driver at boot. If the boot fails, start Windows once in Safe Mode. Up to Windows 7 and Server 2008 R2, enable the service msahci before the import.'
    : 'The guest needs the AHCI driver at boot.';
};

const keepsName = (source: ExportedDisk, { bus, serial, wwn }: PlannedDisk): boolean => {
  // A VirtIO disk without a serial number has no name to lose.
  const keepsSerial = serial !== null || (source.serial === null && bus === 'virtio');
  return !source.hasCustomModel && BUSES_WITH_SAME_NAME[source.bus] === bus && keepsSerial && wwn === source.wwn;
};

const describeNewNames = (names: readonly string[], { profile }: Guest): string => {
  const consequence =
    profile === 'windows'
      ? 'Windows can leave a data disk offline, and a license that depends on a disk can become invalid.'
      : 'The links in /dev/disk/by-id change, so /etc/fstab, the boot loader and storage pools must not use them.';
  return `The guest sees another model, serial number or WWN for these disks: ${names.join(', ')}. ${consequence}`;
};

/** Returns the disks of the new VM in the order of the source, and sentences about what changes for the guest. */
export const planImportedDisks = (
  exported: ExportedHardware,
  guest: Guest & { readonly diskBus: DiskBus | undefined },
) => {
  const notes: string[] = [];
  const disks: PlannedDisk[] = [];
  const renamed: string[] = [];
  for (const source of exported.disks) {
    const { name, sectorFormat, backup } = source;
    const preferredBus = guest.diskBus ?? chooseBus(source, guest);
    const bus = preferredBus === 'sata' && sectorFormat === '4kn' ? 'scsi' : preferredBus;
    // A device reports only the start of a longer serial number, in the source too.
    const valid = DiskSerialSchema.safeParse(source.serial?.slice(0, DISK_BUSES[bus].maxSerialLength)).data ?? null;
    const serial = disks.some((other) => other.serial === valid) ? null : valid;
    const wwn = bus === 'virtio' || disks.some((other) => other.wwn === source.wwn) ? undefined : source.wwn;
    const disk = { from: name, sizeBytes: source.capacityBytes, bus, sectorFormat, wwn, serial, backup };
    disks.push(disk);
    const label = bus === 'scsi' ? SOURCE_BUS_LABELS['virtio-scsi'] : DISK_BUSES[bus].label;
    if (bus !== preferredBus) notes.push(`Disk ${name} has 4096-byte sectors, which SATA does not support.`);
    if (bus !== EQUIVALENT_BUSES[source.bus])
      notes.push(
        `The disks on ${SOURCE_BUS_LABELS[source.bus]} are attached to ${label}. ${describeDriver(disk, guest)}`,
      );
    if (serial !== source.serial)
      notes.push(
        `The serial number of disk ${name} is ${serial === null ? 'not valid or not unique, and is replaced' : 'shortened'}.`,
      );
    if (!keepsName(source, disk)) renamed.push(name);
  }
  if (renamed.length > 0) notes.push(describeNewNames(renamed, guest));
  return { disks, notes };
};
