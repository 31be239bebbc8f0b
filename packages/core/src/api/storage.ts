/** The API for replicated storage: a Ceph cluster that Quorate runs on the hosts' own disks. */
import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { DiskSelectionSchema } from '../hosts/disks';
import { CheckSchema } from '../plans/check';
import { CephDaemonNameSchema } from '../storage/ceph';
import { CandidateDiskSchema, CephReleaseSchema, StorageCapacitySchema } from '../storage/schemas';
import { ComputeNameSchema } from '../vms/vm';

export const DEFAULT_STORAGE_POOL = 'replicated';
const MAX_NEW_DISKS = 64;

const HostDiskSchema = z.strictObject({
  host: MemberNameSchema.describe('The name of the host.'),
  id: DiskSelectionSchema.shape.id,
});
const listOf = <Disk extends z.ZodType<{ host: string; id: string }>>(disk: Disk) =>
  z
    .array(disk)
    .max(MAX_NEW_DISKS)
    .refine(
      (disks) => new Set(disks.map(({ host, id }) => `${host}/${id}`)).size === disks.length,
      'must list each disk only once',
    );
const NetworkSchema = z
  .cidrv4()
  .optional()
  .describe(
    'A separate network for Ceph, such as 10.1.0.0/24. Every node needs an address in it. It cannot be changed.',
  );

const OsdSchema = z.number().int().min(0).describe('The number that Ceph has given to the disk.');

export const PlanStorageInputSchema = z.strictObject({
  disks: listOf(HostDiskSchema).describe('The disks to add. With no disks, the plan only lists the candidates.'),
  network: NetworkSchema,
  replaces: OsdSchema.optional().describe('The OSD that the disks would replace.'),
});
export type PlanStorageInput = z.infer<typeof PlanStorageInputSchema>;

export const StoragePlanSchema = z.object({
  candidates: z.array(CandidateDiskSchema).describe('The available disks of all nodes that respond.'),
  disks: z.array(CandidateDiskSchema).describe('The selected disks, which would be erased.'),
  checks: z.array(CheckSchema).describe('A warning must be accepted. A failure prevents the change.'),
  capacity: StorageCapacitySchema.describe('With the selected disks and those that are already in use.'),
  release: CephReleaseSchema.nullable(),
});
export type StoragePlan = z.infer<typeof StoragePlanSchema>;

const NewDisksSchema = z.strictObject({
  disks: listOf(HostDiskSchema.extend({ fingerprint: DiskSelectionSchema.shape.fingerprint })).describe(
    'The disks, with the fingerprints from the plan. All data on them is erased.',
  ),
  acceptWarnings: z.boolean().default(false).describe('Continues although the plan has warnings.'),
});

const PoolNameSchema = ComputeNameSchema.default(DEFAULT_STORAGE_POOL).describe('The name of the storage pool.');

export const EnableStorageInputSchema = NewDisksSchema.extend({ pool: PoolNameSchema, network: NetworkSchema });
export type EnableStorageInput = z.output<typeof EnableStorageInputSchema>;

export const AddStorageDisksInputSchema = NewDisksSchema.extend({
  replaces: OsdSchema.optional().describe('The OSD to remove after the new disks have been added.'),
});
export type AddStorageDisksInput = z.output<typeof AddStorageDisksInputSchema>;

export const StorageDiskInputSchema = z.strictObject({ osd: OsdSchema });
export const StorageHostInputSchema = z.strictObject({ name: MemberNameSchema.describe('The name of the host.') });
export const RestartDaemonInputSchema = z.strictObject({
  daemon: CephDaemonNameSchema.describe('A disk, a monitor or a manager: `osd.NUMBER`, `mon.HOST` or `mgr.HOST`.'),
});
export const AttachStorageInputSchema = z.strictObject({ pool: PoolNameSchema });
export const StorageReserveInputSchema = z.strictObject({
  isReleased: z.boolean().describe('Lets a full pool use 2% more of each disk, so that you can free space.'),
});
export const AcknowledgeReleaseInputSchema = z.strictObject({
  version: z.string().max(64).describe('The version from the status.'),
});
