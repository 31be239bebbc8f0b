/** Maps the hardware of an exported VM and the options of an import to the hardware of the new VM. Pure. */
import { type ExportedHardware, ImportedSizeSchema, type ImportVmOptions, type VmImportPlan } from '../api/vm-import';
import type { SomeVmSettings } from '../compute/vm-settings';
import { AppError } from '../errors/app-error';
import { formatBytes } from '../text/format';

type ImportedHardware = Pick<VmImportPlan, 'cpus' | 'memoryBytes' | 'nics' | 'notes'> & {
  /** The settings that the guest needs. The options of the import take precedence. */
  readonly settings: SomeVmSettings;
};

const planNics = ({ nics }: ExportedHardware, { network, networkMap, keepMacs }: ImportVmOptions) => {
  const unknown = networkMap.find(({ from }) => !nics.some((nic) => nic.network === from));
  if (unknown !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `the export has no NIC in a network named "${unknown.from}"`,
      hint: `Networks in the export: ${[...new Set(nics.map((nic) => `"${nic.network}"`))].join(', ') || 'none'}.`,
    });
  return nics.flatMap(({ network: from, mac }) => {
    const { to } = networkMap.findLast((entry) => entry.from === from) ?? { to: network };
    return to === null ? [] : [{ from, network: to, mac: keepMacs ? mac : null }];
  });
};

/**
 * Plans the hardware of an imported VM. The VM gets emulated devices, because few exported guests have virtio drivers.
 *
 * @throws AppError `INVALID_INPUT` if the size is not supported, or the options do not match the export.
 */
export const planImportedHardware = (exported: ExportedHardware, options: ImportVmOptions): ImportedHardware => {
  const { cpus = exported.cpus, memoryBytes = exported.memoryBytes, keepMacs } = options;
  if (!ImportedSizeSchema.safeParse({ cpus, memoryBytes }).success)
    throw new AppError('INVALID_INPUT', {
      message: `the exported VM has an unsupported size: ${cpus} vCPUs and ${formatBytes(memoryBytes)} of memory`,
      hint: 'Specify another size with --cpus and --memory.',
    });
  const nics = planNics(exported, options);
  const { arch, firmware, tpm, isWindows } = exported;
  const isArm = (options.arch ?? arch) === 'aarch64';
  const emulatedProfile = isWindows ? 'windows' : 'emulated';
  const hasNewMac = nics.some(({ mac }) => mac === null);
  const notes = [
    isArm && 'An aarch64 VM gets virtio devices, so the guest needs virtio drivers.',
    hasNewMac && keepMacs && 'The export lacks the MAC address of a NIC. That NIC gets a new address.',
    !keepMacs &&
      nics.length > 0 &&
      exported.nics.some(({ mac }) => mac !== null) &&
      'The NICs get new MAC addresses. If the guest depends on the exported addresses, use the option to keep them.',
  ].filter((note) => note !== false);
  const secureBoot = exported.secureBoot && options.firmware !== 'bios';
  const profile = isArm ? 'linux' : emulatedProfile;
  const settings = { profile, arch, firmware: isArm ? 'uefi' : firmware, secureBoot, tpm } as const;
  return { cpus, memoryBytes, nics, notes, settings };
};
