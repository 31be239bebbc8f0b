/** API schemas for the disks of a VM. A disk is identified by its slot, which never changes. */

import * as z from 'zod';
import { MIB } from '../units';
import {
  ComputeNameSchema,
  DiskBusSchema,
  DiskLimitsSchema,
  DiskSerialSchema,
  FullNameSchema,
  MAX_DISKS,
  SectorFormatSchema,
  VmIdSchema,
  WwnSchema,
} from '../vms/vm';
import { CONSENT_FIELD } from './consequences';

/** The size of a disk in bytes, from 1 MiB to 64 TiB. */
export const DiskBytesSchema = z
  .number()
  .int()
  .min(MIB, 'must be at least 1 MiB, specified in bytes')
  .max(64 * 2 ** 20 * MIB)
  .multipleOf(MIB, 'must be a multiple of 1 MiB, specified in bytes');

export const VmDiskInfoSchema = z.object({
  slot: z.number().int(),
  pool: z.string(),
  volume: z.string(),
  sizeBytes: z.number().int(),
  image: z.string().nullable(),
  bus: DiskBusSchema,
  sectorFormat: SectorFormatSchema.optional(),
  wwn: z.string().optional(),
  /** The serial number that the guest sees. */
  serial: z.string().optional(),
  limits: DiskLimitsSchema.optional(),
  backup: z.boolean().optional().describe('False if VM backups exclude the disk. Absent otherwise.'),
  /** True if the running guest does not have this attached disk yet, or has not released this unused disk yet. */
  isPending: z.boolean(),
});
export type VmDiskInfo = z.infer<typeof VmDiskInfoSchema>;

const Bus = DiskBusSchema.optional();
const Backup = z.boolean().optional();

export const DiskRequestSchema = z.strictObject({
  sizeBytes: DiskBytesSchema.optional().describe(
    'Disk size in bytes. Default: the size of the image, or 1 GiB without an image.',
  ),
  image: z.string().min(1).max(100).optional().describe('Image to create the disk from. Default: an empty disk.'),
  pool: ComputeNameSchema.optional().describe("Storage pool for the disk. Default: the pool of the VM's first disk."),
  bus: Bus.describe("Bus of the disk. Default: the bus of the VM's profile. A SATA disk cannot be hot-plugged."),
  sectorFormat: SectorFormatSchema.optional().describe(
    'Logical and physical sector size: `512n` is 512 and 512 bytes, `512e` is 512 and 4096, and `4kn` is 4096 and 4096. SATA does not support `4kn`. Default: `512n`.',
  ),
  wwn: WwnSchema.optional().describe('World Wide Name of a SCSI or SATA disk. Default: none.'),
  serial: DiskSerialSchema.optional().describe(
    'Serial number that the guest sees: up to 36 characters for SCSI, and 20 for other buses. Default: `quorate-disk` and the slot.',
  ),
  limits: DiskLimitsSchema.strict().optional().describe('Limits for reads and writes together. Default: no limits.'),
  backup: Backup.describe('Include the disk in VM backups. The system disk is always included. Default: true.'),
});
export type DiskRequest = z.output<typeof DiskRequestSchema>;

export const AddVmDiskInputSchema = z.object({
  name: FullNameSchema,
  ...DiskRequestSchema.shape,
  slot: z
    .number()
    .int()
    .min(0)
    .max(MAX_DISKS - 1)
    .optional()
    .describe('A free slot for the disk. Default: the lowest free slot.'),
  replace: z
    .boolean()
    .optional()
    .describe('Replace the data disk in `slot`. The old disk and its data are deleted once the new disk exists.'),
  confirm: z.string().max(64).optional().describe('The VM name, as confirmation of a replacement.'),
  ...CONSENT_FIELD,
});
export type AddVmDiskInput = z.output<typeof AddVmDiskInputSchema>;

export const VmDiskInputSchema = z.object({
  name: FullNameSchema,
  disk: z
    .number()
    .int()
    .min(0)
    .max(MAX_DISKS - 1)
    .describe('Slot of the disk.'),
});
export type VmDiskInput = z.output<typeof VmDiskInputSchema>;

export const EditVmDiskInputSchema = VmDiskInputSchema.extend({
  bus: Bus.describe('Bus of the disk. The change takes effect at the next start.'),
  sectorFormat: SectorFormatSchema.optional().describe(
    'Sector sizes of the disk. The change takes effect at the next start. With another logical size, the guest does not find its partitions.',
  ),
  wwn: WwnSchema.nullish().describe('World Wide Name, or null for none. The change takes effect at the next start.'),
  serial: DiskSerialSchema.optional().describe('Serial number of the disk. The change takes effect at the next start.'),
  bytesPerSecond: DiskLimitsSchema.shape.bytesPerSecond
    .nullable()
    .describe('Limit for the bytes read and written per second. Use null to remove the limit.'),
  iops: DiskLimitsSchema.shape.iops
    .nullable()
    .describe('Limit for the read and write operations per second. Use null to remove the limit.'),
  backup: Backup.describe('Include the disk in future VM backups. The system disk is always included.'),
});
export type EditVmDiskInput = z.output<typeof EditVmDiskInputSchema>;

/** A precondition for requests that destroy data, because another VM can take the name while a user confirms. */
export const ExpectedVmIdSchema = VmIdSchema.optional().describe(
  'The ID of the intended VM. The request fails if another VM has the name.',
);
export const DeleteVmDiskInputSchema = VmDiskInputSchema.extend({
  confirm: z.string().max(64).optional().describe("The VM name, as confirmation. The disk's data is destroyed."),
  expectedId: ExpectedVmIdSchema,
});
export type DeleteVmDiskInput = z.output<typeof DeleteVmDiskInputSchema>;
