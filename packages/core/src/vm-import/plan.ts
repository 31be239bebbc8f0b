/** Maps a source VM and the options of an import to the hardware of the new VM. Pure. */
import {
  type ExportedHardware,
  ImportedSizeSchema,
  type ImportVmOptions,
  type IpConfig,
  type VmImportPlan,
} from '../api/vm-import';
import { AppError } from '../errors/app-error';
import { formatBytes } from '../text/format';
import { getClock, type SomeVmSettings, type VmSettings } from '../vms/vm-settings';
import { planImportedDisks } from './plan-disks';
import { type ImportTarget, planImportedNics } from './plan-nics';

type ImportedHardware = Pick<
  VmImportPlan,
  'cpus' | 'memoryBytes' | 'disks' | 'nics' | 'labels' | 'omitted' | 'notes'
> & {
  /** The settings that the guest needs. The options of the import take precedence. */
  readonly settings: SomeVmSettings;
  /** The cloud-init addresses of each of `nics`. */
  readonly ipConfigs: readonly (IpConfig | undefined)[];
};
type Guest = Pick<VmSettings, 'profile'>;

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

const describeNicNames = ({ chipset, isOsGuessed }: ExportedHardware, { profile }: Guest): string =>
  [
    `${chipset === 'i440fx' ? 'The chipset changes from i440FX to q35, and the' : 'The'} NICs get other PCI addresses.`,
    (profile !== 'windows' || isOsGuessed) &&
      "Their names in the guest, such as ens18 or enp1s0, can change. The guest then starts without the addresses that it has configured for the old names. Before the import, bind each name to its NIC's MAC address in the guest, for example with a .link file of systemd.",
    (profile === 'windows' || isOsGuessed) &&
      'Windows can treat them as new adapters, which do not have the old static IP addresses.',
  ]
    .filter(Boolean)
    .join(' ');

const describeGuesses = (exported: ExportedHardware, options: ImportVmOptions, settings: SomeVmSettings) => [
  exported.isOsGuessed === true &&
    options.profile === undefined &&
    `The source does not name its operating system, so the profile ${settings.profile} is a guess. If the guess is wrong, choose another profile (--profile).`,
  (options.clock ?? exported.settings.clock) === undefined &&
    `The source does not state the time of its clock, so ${settings.clock === 'utc' ? 'UTC' : 'local time'} is a guess. If the guest starts with a wrong time, change the clock (--clock).`,
];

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
  const { arch, tpm, labels, omitted, lacksAhciDriver } = exported;
  const isArm = (options.arch ?? arch) === 'aarch64';
  const guest = { isArm, profile: options.profile ?? (isArm ? 'linux' : chooseProfile(exported)) };
  const { disks, notes } = planImportedDisks(exported, { ...guest, lacksAhciDriver, diskBus: options.diskBus });
  const { nics, sources } = planImportedNics(exported, { ...target, options, isArm, notes });
  const settings: SomeVmSettings = {
    ...exported.settings,
    profile: guest.profile,
    clock: getClock({ ...guest, clock: options.clock ?? exported.settings.clock }),
    arch,
    firmware: isArm ? 'uefi' : exported.firmware,
    secureBoot: exported.secureBoot && options.firmware !== 'bios' && !isArm,
    tpm,
    bootOrder: planBootOrder(
      exported,
      sources.map(({ bootPosition }) => bootPosition),
    ),
    smbiosUuid: exported.smbiosUuid ?? undefined,
  };
  const ipConfigs = sources.map(({ ipConfig }) => ipConfig);
  const allNotes = [
    ...describeGuesses(exported, options, settings),
    ...exported.notes,
    ...notes,
    // cloud-init finds its NICs by their MAC addresses, and gives them their old names.
    ipConfigs.includes(undefined) && describeNicNames(exported, guest),
    settings.clock === 'local' &&
      "The clock uses the local time of the VM's host. If the source's host has another time zone, the guest starts with a wrong time.",
    ...describeFirmware(exported, options),
    Object.keys(labels).length > 0 &&
      'The tags become labels. Security groups, load balancers and backup policies that select these labels apply to the VM.',
  ].filter((note) => note !== false);
  return { cpus, memoryBytes, disks, nics, labels, omitted, notes: [...new Set(allNotes)], settings, ipConfigs };
};
