/** Maps a source VM and the options of an import to the hardware of the new VM. Pure. */
import {
  type ExportedDisk,
  type ExportedHardware,
  ImportedSizeSchema,
  type ImportVmOptions,
  type VmImportPlan,
} from '../api/vm-import';
import { AppError } from '../errors/app-error';
import { formatBytes } from '../text/format';
import { DiskSerialSchema } from '../vms/vm';
import { DISK_BUSES } from '../vms/vm-disks';
import type { SomeVmSettings, VmSettings } from '../vms/vm-settings';
import { type ImportTarget, planImportedNics } from './plan-nics';

type ImportedHardware = Pick<
  VmImportPlan,
  'cpus' | 'memoryBytes' | 'disks' | 'nics' | 'labels' | 'omitted' | 'notes'
> & {
  /** The settings that the guest needs. The options of the import take precedence. */
  readonly settings: SomeVmSettings;
};
type DiskBus = VmImportPlan['disks'][number]['bus'];
type Guest = { readonly isArm: boolean; readonly profile: VmSettings['profile'] };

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

const chooseBus = ({ bus }: ExportedDisk, { isArm, profile }: Guest): DiskBus => {
  // An aarch64 VM has no SATA controller.
  if (isArm) return bus === 'virtio' ? 'virtio' : 'scsi';
  // Linux and the BSDs include a driver for virtio-scsi. Windows includes one only for SATA.
  return EQUIVALENT_BUSES[bus] ?? (bus === 'scsi' && profile === 'linux' ? 'scsi' : 'sata');
};

const describeDriver = (bus: DiskBus, { profile }: Guest): string => {
  if (bus !== 'sata') return 'If the guest has no virtio driver at boot, choose the disk bus SATA (--disk-bus sata).';
  return profile === 'windows'
    ? 'Windows must load its AHCI driver (storahci) at boot. If the boot fails, start Windows once in Safe Mode.'
    : 'The guest needs the AHCI driver at boot.';
};

const planDisks = (exported: ExportedHardware, guest: Guest & { readonly diskBus: DiskBus | undefined }) => {
  const notes: string[] = [];
  const disks = exported.disks.map((disk) => {
    const bus = guest.diskBus ?? chooseBus(disk, guest);
    const label = bus === 'scsi' ? SOURCE_BUS_LABELS['virtio-scsi'] : DISK_BUSES[bus].label;
    if (bus !== EQUIVALENT_BUSES[disk.bus])
      notes.push(`The disks on ${SOURCE_BUS_LABELS[disk.bus]} are attached to ${label}. ${describeDriver(bus, guest)}`);
    // A device reports only the start of a longer serial number, in the source too.
    const serial = DiskSerialSchema.safeParse(disk.serial?.slice(0, DISK_BUSES[bus].maxSerialLength)).data ?? null;
    if (serial !== disk.serial)
      notes.push(
        `The serial number of disk ${disk.name} is ${serial === null ? 'not valid, and is replaced' : 'shortened'}.`,
      );
    return { from: disk.name, sizeBytes: disk.capacityBytes, bus, serial };
  });
  return { disks, notes };
};

/** Returns undefined if the source has no boot order. */
const planBootOrder = (
  { disks, cdromBootPosition }: ExportedHardware,
  nicPositions: readonly (number | null)[],
): SomeVmSettings['bootOrder'] => {
  const diskEntries = disks.map((_, slot) => `disk${slot}` as const);
  const devices = [
    ...diskEntries.map((entry, slot) => ({ entry, position: disks[slot]?.bootPosition ?? null })),
    { entry: 'cdrom' as const, position: cdromBootPosition },
    ...nicPositions.map((position) => ({ entry: 'network' as const, position })),
  ];
  const listed = devices.flatMap(({ entry, position }) => (position === null ? [] : [{ entry, position }]));
  const order = [...new Set(listed.sort((a, b) => a.position - b.position).map(({ entry }) => entry))];
  if (order.length === 0) return undefined;
  if (disks.length === 1 && order.includes('disk0')) return order.map((entry) => (entry === 'disk0' ? 'disk' : entry));
  // The media of the CD drives are not imported, so a VM that boots from nothing else could not start.
  return order.every((entry) => entry === 'cdrom') ? [...order, 'disk'] : order;
};

const chooseProfile = ({ isWindows, disks, nics }: ExportedHardware): VmSettings['profile'] => {
  if (isWindows) return 'windows';
  const hasVirtio = disks.some(({ bus }) => bus.includes('virtio')) || nics.some(({ model }) => model === 'virtio');
  return hasVirtio || disks.some(({ bus }) => bus === 'scsi') ? 'linux' : 'emulated';
};

const describeNicNames = ({ chipset }: ExportedHardware, { profile }: Guest): string => {
  const cause = `${chipset === 'i440fx' ? 'The chipset changes from i440FX to q35, and the' : 'The'} NICs get other PCI addresses.`;
  return profile === 'windows'
    ? `${cause} Windows can treat them as new adapters, which do not have the old static IP addresses.`
    : `${cause} Their names in the guest, such as ens18 or enp1s0, can change. Before the import, make the guest's network configuration match each NIC by its MAC address.`;
};

const describeFirmware = (exported: ExportedHardware, options: ImportVmOptions): (string | false)[] => {
  const { firmwareVars, tpmState } = exported.firmwareParts;
  const hasTpm = options.tpm ?? exported.tpm;
  return [
    (options.firmware ?? exported.firmware) === 'uefi' &&
      firmwareVars === null &&
      'The source does not include UEFI variables, such as boot entries and enrolled Secure Boot keys. The VM gets new ones.',
    hasTpm && tpmState === null && 'The VM gets a new TPM, because the source does not include the state of its TPM.',
    exported.tpm &&
      'BitLocker and other disk encryption that uses the TPM can request the recovery key, because the firmware and the devices change. Suspend the protection before the import, or have the key ready.',
  ];
};

/** Returns a note that names the new VM's CPU model, if the source has a `cpu` key or element that is omitted. */
export const describeCpuModel = ({ omitted }: Pick<ExportedHardware, 'omitted'>, cpuModel: string): string[] =>
  omitted.some((entry) => /^cpu\b/.test(entry))
    ? [`The CPU settings of the source are not imported. The VM gets the CPU model ${cpuModel} (--cpu-model).`]
    : [];

/**
 * Plans the hardware of an imported VM. Each device keeps its type if Quorate has it, and otherwise gets the type for
 * which the guest most likely has a driver. `disks` has the order of the source's disks, and `notes` includes its notes.
 *
 * @throws AppError `INVALID_INPUT` if the size is not supported, the options do not match the source, or a VLAN has no
 *   network. `IN_USE` if a MAC address is taken.
 */
export const planImportedHardware = (
  exported: ExportedHardware,
  options: ImportVmOptions,
  target: ImportTarget,
): ImportedHardware => {
  const { cpus = exported.cpus, memoryBytes = exported.memoryBytes } = options;
  if (!ImportedSizeSchema.safeParse({ cpus, memoryBytes }).success)
    throw new AppError('INVALID_INPUT', {
      message: `the source VM has an unsupported size: ${cpus} vCPUs and ${formatBytes(memoryBytes)} of memory`,
      hint: 'Specify another size with --cpus and --memory.',
    });
  const { arch, tpm, labels, omitted } = exported;
  const isArm = (options.arch ?? arch) === 'aarch64';
  const guest = { isArm, profile: options.profile ?? (isArm ? 'linux' : chooseProfile(exported)) };
  const { disks, notes } = planDisks(exported, { ...guest, diskBus: options.diskBus });
  const { nics, bootPositions } = planImportedNics(exported, { ...target, options, isArm, notes });
  const settings: SomeVmSettings = {
    ...exported.settings,
    profile: guest.profile,
    arch,
    firmware: isArm ? 'uefi' : exported.firmware,
    secureBoot: exported.secureBoot && options.firmware !== 'bios' && !isArm,
    tpm,
    bootOrder: planBootOrder(exported, bootPositions),
    smbiosUuid: exported.smbiosUuid ?? undefined,
  };
  const allNotes = [
    ...exported.notes,
    ...notes,
    nics.length > 0 && describeNicNames(exported, guest),
    ...describeFirmware(exported, options),
    Object.keys(labels).length > 0 &&
      'The tags become labels. Security groups, load balancers and backup policies that select these labels apply to the VM.',
  ].filter((note) => note !== false);
  return { cpus, memoryBytes, disks, nics, labels, omitted, notes: [...new Set(allNotes)], settings };
};
