/** The volumes that hold a VM's UEFI variables and TPM state, and the node calls that create them. */
import * as z from 'zod';
import { nodeCall } from '../nodes/link';
import { getVolumePrefix, MAX_DISKS, VmIdSchema, type VmSpec, VmSpecSchema, type Volume } from './vm';
import { getVmSettings } from './vm-settings';

/** The slot that identifies the UEFI variable store in QEMU and in a migration. No disk can have this slot. */
export const FIRMWARE_VARS_SLOT = MAX_DISKS;

export const FirmwareVolumesSchema = VmSpecSchema.pick({ firmwareVars: true, tpmState: true });
export type FirmwareVolumes = z.infer<typeof FirmwareVolumesSchema>;
export type FirmwareVolumeKind = keyof FirmwareVolumes;

/** The kinds of volumes, in the order in which `getOwnedVolumes` and backups list them. */
export const FirmwareVolumeKindSchema = z.enum(['firmwareVars', 'tpmState']);
/** The part of a volume's name that says what the volume holds. */
export const FIRMWARE_VOLUME_SUFFIXES = { firmwareVars: 'efivars', tpmState: 'tpm' } as const;

/** Returns the kinds of firmware volumes that a VM has. */
export const listFirmwareKinds = (volumes: FirmwareVolumes): FirmwareVolumeKind[] =>
  FirmwareVolumeKindSchema.options.filter((kind) => volumes[kind] !== undefined);

/** Returns an object with one volume for each of the kinds. `index` is the kind's position in `kinds`. */
export const mapFirmwareKinds = (
  kinds: readonly FirmwareVolumeKind[],
  toVolume: (kind: FirmwareVolumeKind, index: number) => Volume | undefined,
): FirmwareVolumes => Object.fromEntries(kinds.map((kind, index) => [kind, toVolume(kind, index)]));

/** Names new firmware volumes for a VM, in the pool of its first disk. */
export const nameFirmwareVolumes = (
  { id, name, disks: [disk] }: Pick<VmSpec, 'id' | 'name' | 'disks'>,
  kinds: readonly FirmwareVolumeKind[],
): FirmwareVolumes =>
  mapFirmwareKinds(
    kinds,
    (kind) =>
      disk && {
        pool: disk.volume.pool,
        name: `${getVolumePrefix({ id, name })}-${FIRMWARE_VOLUME_SUFFIXES[kind]}.qcow2`,
        format: 'qcow2',
      },
  );

/**
 * Returns the kinds of volumes that a VM's settings need and that the VM does not have yet. A VM keeps a volume whose
 * setting is turned off, so turning the setting on again restores the old state.
 */
export const listMissingFirmwareKinds = (spec: VmSpec): FirmwareVolumeKind[] => {
  const { firmware, tpm } = getVmSettings(spec);
  const isNeeded = { firmwareVars: firmware === 'uefi', tpmState: tpm };
  return FirmwareVolumeKindSchema.options.filter((kind) => isNeeded[kind] && spec[kind] === undefined);
};

export const firmwareCalls = {
  /**
   * Creates a variable store from the node's template, and an empty TPM. An existing volume is not changed. Throws
   * `QEMU_MISSING` or `POOL_FULL`.
   */
  create: nodeCall(
    'firmware.create',
    VmSpecSchema.pick({ arch: true }).extend({ volumes: FirmwareVolumesSchema }),
    z.object({}),
  ),
  /** Copies the current firmware variables and TPM state of the VM `id`, without its snapshots, to new volumes. */
  copy: nodeCall('firmware.copy', z.object({ id: VmIdSchema, to: FirmwareVolumesSchema }), z.object({})),
};
