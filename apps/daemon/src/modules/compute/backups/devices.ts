/**
 * The part of a backup's manifest that describes the VM's disks and NICs. It is derived from the schemas of the spec,
 * so a new field of a disk or NIC is backed up and restored without a change here.
 */
import {
  ComputeNameSchema,
  MAX_DISKS,
  MAX_NICS,
  VmDiskSchema,
  VmNicSchema,
  type VmSpec,
  VmSpecSchema,
} from '@quorate/core/compute/vm';
import { z } from 'zod';

const DiskOptionsSchema = VmDiskSchema.omit({ volume: true, sizeBytes: true, image: true });
const GuestSchema = VmSpecSchema.pick({ loginUser: true, cloudInit: true });
const NicOptionsSchema = VmNicSchema.omit({ network: true });

/** Unknown fields are kept, so that the signature of a newer version stays valid. */
export const BackupDevicesSchema = z.looseObject({
  /** In the order of the backup's disks. */
  disks: z.array(DiskOptionsSchema.loose()).max(MAX_DISKS),
  /** In the order of the manifest's `networks`. */
  nics: z.array(NicOptionsSchema.loose()).max(MAX_NICS),
  /** The pool of the first disk. */
  pool: ComputeNameSchema.optional(),
  ha: z.boolean(),
  /** What Quorate knows about the accounts in the guest. */
  guest: GuestSchema.loose().optional(),
});
export type BackupDevices = z.infer<typeof BackupDevicesSchema>;

/** Describes the devices of a VM for its backup. */
export const toBackupDevices = ({ disks, nics, ha, ...spec }: VmSpec): BackupDevices => ({
  disks: disks.map((disk) => DiskOptionsSchema.parse(disk)),
  nics: nics.map((nic) => NicOptionsSchema.parse(nic)),
  pool: disks[0]?.volume.pool.name,
  ha,
  guest: GuestSchema.parse(spec),
});

/** Returns the fields of the spec that describe the accounts in a restored guest. */
export const getGuestFields = (devices: BackupDevices | undefined) => GuestSchema.parse(devices?.guest ?? {});

/** Returns the fields of a backed-up disk that a restored disk gets, such as its slot, bus and serial number. */
export const getDiskOptions = (devices: BackupDevices | undefined, index: number) =>
  DiskOptionsSchema.parse(devices?.disks[index] ?? {});

/** Returns the fields of a backed-up NIC, or undefined for a backup of 0.3.2. */
export const getNicOptions = (devices: BackupDevices | undefined, index: number) =>
  NicOptionsSchema.optional().parse(devices?.nics[index]);
