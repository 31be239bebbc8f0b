/** The API for replicated storage: a Ceph cluster that Quorate runs on the hosts' own disks. */
import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { ComputeNameSchema } from '../compute/vm';
import { DiskSelectionSchema } from '../hosts/disks';
import { JobIdSchema } from './jobs';

export const DEFAULT_STORAGE_POOL = 'replicated';
const MAX_NEW_DISKS = 64;

const CephReleaseSchema = z.object({
  version: z.string().describe('Such as "18.2.7". If the hosts differ, this is the oldest version.'),
  notice: z.string().nullable().describe('What it means that Ceph no longer supports this release. Null if it does.'),
  isAcknowledged: z.boolean(),
});
export type CephRelease = z.infer<typeof CephReleaseSchema>;

const StorageDiskSchema = z.object({
  osd: z.number().int().describe('The number that Ceph has given to the disk.'),
  id: z.string().describe('The ID of the disk on its host, which is usually its serial number.'),
  state: z
    .enum(['up', 'down', 'incomplete', 'removing'])
    .describe('`incomplete` means that the disk has never started. The data of a `removing` disk is being moved.'),
  sizeBytes: z.number(),
  usedBytes: z.number().nullable(),
});
export type StorageDisk = z.infer<typeof StorageDiskSchema>;

const StorageCapacitySchema = z.object({
  usableBytes: z.number().describe('How much data fits before Ceph stops writes.'),
  safeBytes: z
    .number()
    .describe('How much data fits so that Ceph can still restore all copies after the worst single failure.'),
});
export type StorageCapacity = z.infer<typeof StorageCapacitySchema>;

export const StorageStatusSchema = z.object({
  state: z
    .enum(['disabled', 'incomplete', 'detached', 'lost', 'enabled'])
    .describe(
      '`incomplete` means that the set-up is running or has failed. `detached` means that hosts run Ceph, but that the cluster has no record of it or no storage pool for it, as after the restore of an older backup. `lost` means that the storage pool exists, but that no host has the files of its Ceph cluster.',
    ),
  pool: z.string().nullable().describe('The name of the storage pool.'),
  network: z.string().nullable().describe('The separate storage network, or null.'),
  health: z
    .enum(['healthy', 'rebalancing', 'degraded', 'unavailable', 'unknown'])
    .nullable()
    .describe(
      'While `rebalancing`, all data has three copies. While `degraded`, VMs work, but another failure may stop them. Null unless Ceph exists.',
    ),
  problems: z.array(z.object({ severity: z.enum(['warning', 'critical']), message: z.string(), remedy: z.string() })),
  capacity: StorageCapacitySchema.extend({
    usedBytes: z.number().nullable(),
    isReserveReleased: z.boolean(),
  }).nullable(),
  recovery: z
    .object({ percent: z.number(), remainingSeconds: z.number().nullable() })
    .nullable()
    .describe('While Ceph copies data, the share of copies that it no longer has to create or move.'),
  hosts: z.array(
    z.object({
      name: z.string(),
      isOnline: z.boolean(),
      monitor: z.enum(['up', 'down']).nullable(),
      disks: z.array(StorageDiskSchema),
    }),
  ),
  release: CephReleaseSchema.nullable(),
  isStale: z
    .boolean()
    .optional()
    .describe('True if Ceph has not responded in time. The values are then up to 90 seconds old.'),
  jobId: JobIdSchema.nullable().describe('The latest job that enabled the storage or added disks.'),
});
export type StorageStatus = z.infer<typeof StorageStatusSchema>;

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

export const PlanStorageInputSchema = z.strictObject({
  disks: listOf(HostDiskSchema).describe('The disks to add. With no disks, the plan only lists the candidates.'),
  network: NetworkSchema,
});
export type PlanStorageInput = z.infer<typeof PlanStorageInputSchema>;

const CandidateDiskSchema = z.object({
  host: z.string(),
  id: z.string(),
  path: z.string(),
  model: z.string().nullable(),
  sizeBytes: z.number(),
  isRotational: z.boolean(),
  contents: z.array(z.string()).describe('What the erase would destroy.'),
  fingerprint: z.string(),
});
export type CandidateDisk = z.infer<typeof CandidateDiskSchema>;

const StorageCheckSchema = z.object({
  topic: z.enum(['hosts', 'disks', 'memory', 'clock', 'network', 'latency', 'packages']),
  host: z.string().nullable(),
  result: z
    .enum(['passed', 'warning', 'failed'])
    .describe('A warning must be accepted. A failure prevents the change.'),
  message: z.string(),
});
export type StorageCheck = z.infer<typeof StorageCheckSchema>;

export const StoragePlanSchema = z.object({
  candidates: z.array(CandidateDiskSchema).describe('The available disks of all nodes that respond.'),
  disks: z.array(CandidateDiskSchema).describe('The selected disks, which would be erased.'),
  checks: z.array(StorageCheckSchema),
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

const OsdSchema = z.number().int().min(0).describe('The number that Ceph has given to the disk.');

export const AddStorageDisksInputSchema = NewDisksSchema.extend({
  replaces: OsdSchema.optional().describe('The OSD to remove after the new disks have been added.'),
});
export type AddStorageDisksInput = z.output<typeof AddStorageDisksInputSchema>;

export const StorageJobSchema = z.object({ jobId: JobIdSchema });
export const StorageDiskInputSchema = z.strictObject({ osd: OsdSchema });
export const StorageHostInputSchema = z.strictObject({ name: MemberNameSchema.describe('The name of the host.') });
export const AttachStorageInputSchema = z.strictObject({ pool: PoolNameSchema });
export const StorageReserveInputSchema = z.strictObject({
  isReleased: z.boolean().describe('Lets a full pool use 2% more of each disk, so that you can free space.'),
});
export const AcknowledgeReleaseInputSchema = z.strictObject({
  version: z.string().max(64).describe('The version from the status.'),
});
