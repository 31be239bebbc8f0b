/**
 * API schemas for VM backups. A backup is a point-in-time copy of a VM's disks, and can be restored without the
 * original VM or its image.
 */

import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { JOB_ID_PATTERN, JobIdSchema } from '../jobs/job-id-schema';
import { ProjectNameSchema } from '../resources/names';
import { advice, step, type Wording } from '../steps/advice';
import { pluralize } from '../text/format';
import { VerificationOutcomeSchema } from '../vm-backups/backup-calls';
import { ComputeNameSchema, FullNameSchema, VmIdSchema } from '../vms/vm';
import { CopyFirstSchema } from './vm-instant-restore';
import { NicRequestSchema } from './vm-spec';

/**
 * The job kind that creates a VM backup. For regular backups, use a schedule of this kind with
 * `TakeVmBackupInputSchema` as its payload.
 */
export const VM_BACKUP_KIND = 'vm.backup';

/** The ID of a backup is the ID of the job that created it. */
export const VmBackupIdSchema = z
  .string()
  .regex(JOB_ID_PATTERN, 'must be the ID of a VM backup, as shown by "quorate backup list"');

/**
 * The result of a boot test. It does not show that the guest's applications work, but `consoleText` helps to assess
 * that.
 */
const VerificationSchema = z.object({
  at: z.string(),
  outcome: VerificationOutcomeSchema.describe(
    '`inconclusive` means that the data is intact, but that the guest showed no activity in the boot test.',
  ),
  /** What the test observed, or why it failed. */
  message: z.string(),
  consoleText: z.string().describe('The last console output of the boot test. Empty for users with the viewer role.'),
});

/** Why a backup cannot be restored completely, and when that was found. */
export const BackupDamageSchema = z.object({
  at: z.string(),
  reason: z
    .enum(['missing-data', 'missing-snapshot', 'unreadable-data', 'unreadable-repository'])
    .describe('`missing-data` ends when a later backup stores the same data again.'),
});
export type BackupDamage = z.infer<typeof BackupDamageSchema>;

/** The explanation of each reason, for the CLI, the dashboard and events. */
export const BACKUP_DAMAGE_TEXTS = {
  'missing-data': 'the repository has lost data that the backup needs',
  'missing-snapshot': 'the restic snapshot is missing or corrupt',
  'unreadable-data': 'some of the data cannot be read',
  'unreadable-repository': 'the repository is missing or cannot be opened',
} satisfies Record<BackupDamage['reason'], string>;

/** A storage pool on a node, or the object store for cluster backups. Every node of a shared pool has access. */
const LocationSchema = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('node'), node: z.string(), pool: z.string() }),
  z.object({ kind: z.literal('object-store') }),
]);

export const VmBackupSchema = z.object({
  id: z.string(),
  project: z.string().describe('The project in which the backup was created. A backup never moves with its VM.'),
  vmId: z.string(),
  vm: z.string().describe("The VM's current name, or its last name in the project if the backup is orphaned."),
  isOrphaned: z.boolean().describe('True if the VM was deleted or moved to another project.'),
  takenAt: z.string(),
  takenBy: z.string(),
  policy: z.string().nullable().describe('The backup policy that created the backup.'),
  copyOf: z.string().nullable().describe('The ID of the backup from which this backup was copied.'),
  retainedUntil: z
    .string()
    .nullable()
    .describe('Until this time, only an administrator can delete the backup. Null if its retention has ended.'),
  recoverableUntil: z
    .string()
    .optional()
    .describe('Present for a deleted backup, which can be undeleted until this time.'),
  /** True if the VM was running. The disks are then only crash-consistent, unless `wasFrozen` is true. */
  wasRunning: z.boolean(),
  /** True if the QEMU guest agent froze the guest's file systems for the backup. */
  wasFrozen: z.boolean(),
  place: LocationSchema,
  repository: z.string().describe('The ID of the repository.'),
  snapshotId: z.string().describe('The ID of the restic snapshot.'),
  isIncremental: z.boolean().describe('True if only the changed blocks were read.'),
  readBytes: z.number().describe('Bytes read from the disks.'),
  sizeBytes: z
    .number()
    .describe('Bytes that the backup added to its destination, after deduplication and compression.'),
  cpus: z.number().int(),
  memoryBytes: z.number(),
  labels: z.record(z.string(), z.string()).describe('The labels that the VM had. A restored VM gets these labels.'),
  networks: z.array(z.string()).describe('The network of each NIC that the VM had.'),
  disks: z.array(z.object({ virtualBytes: z.number() })),
  excludedDisks: z
    .array(z.object({ slot: z.number().int(), sizeBytes: z.number() }))
    .optional()
    .describe('The attached disks whose data the backup does not contain. Absent if there are none.'),
  unusedDisks: z
    .array(z.object({ slot: z.number().int(), sizeBytes: z.number() }))
    .optional()
    .describe('The detached disks that the VM had. The backup does not contain them. Absent if there were none.'),
  devices: z
    .array(z.string())
    .optional()
    .describe('The passed-through devices that the VM had. The backup contains none of their data.'),
  /** The result of the boot test, or null if the backup was never tested. */
  verification: VerificationSchema.nullable(),
  damage: BackupDamageSchema.nullable().describe('Set if the backup is corrupt. It then does not count as coverage.'),
});
export type VmBackup = z.infer<typeof VmBackupSchema>;

export const ListVmBackupsInputSchema = z.object({
  vm: FullNameSchema.optional().describe(
    'Filter by VM name. If a VM has this name, the orphaned backups of earlier VMs are omitted by default.',
  ),
  orphaned: z.boolean().optional().describe('Filter by whether the VM was deleted or moved to another project.'),
  deleted: z.boolean().optional().describe('List the deleted backups that can be undeleted instead.'),
});
export type ListVmBackupsInput = z.output<typeof ListVmBackupsInputSchema>;
/** The VM backups, newest first. */
export const ListVmBackupsOutputSchema = z.object({ backups: z.array(VmBackupSchema) });
export type ListVmBackupsOutput = z.infer<typeof ListVmBackupsOutputSchema>;

/**
 * Where to store backups. A directory, such as an NFS mount, is specified as a storage pool. Only administrators can
 * create pools, so an operator cannot make a node write to an arbitrary path.
 */
export const VmBackupDestinationSchema = z.object({
  to: z
    .enum(['node', 'object-store'])
    .optional()
    .describe(
      'Backup destination. By default, the object store for cluster backups is used. If no object store is configured, or if you specify a node or pool, the backup is stored on a node.',
    ),
  node: MemberNameSchema.optional().describe(
    "Trusted node that stores the backup. Default: another trusted node, preferably one that already has a repository, or else the VM's own node. Not needed for a shared pool.",
  ),
  pool: ComputeNameSchema.optional().describe('Directory pool that stores the backup. Default: `local`.'),
});
export type VmBackupDestination = z.output<typeof VmBackupDestinationSchema>;

export const MAX_RETENTION_COUNT = 1_000;
const RetentionCountSchema = z.number().int().min(0).max(MAX_RETENTION_COUNT);
const retentionRules = {
  newest: RetentionCountSchema.min(1).describe('Number of newest backups to keep.'),
  hourly: RetentionCountSchema.describe('Number of hours for which to keep the newest backup.'),
  daily: RetentionCountSchema.describe('Number of days for which to keep the newest backup.'),
  weekly: RetentionCountSchema.describe('Number of weeks for which to keep the newest backup.'),
  monthly: RetentionCountSchema.describe('Number of months for which to keep the newest backup.'),
};
/**
 * Which backups of each VM to keep. Periods use the time zone of the policy or schedule, or UTC if there is none.
 * Periods without a backup are not counted.
 */
export const VmBackupRetentionSchema = z.object(retentionRules);
type VmBackupRetention = z.output<typeof VmBackupRetentionSchema>;

/** Returns a retention whose omitted rules have the values of `defaults`, so that setting one rule changes no other. */
export const withRetentionDefaults = (defaults: VmBackupRetention) =>
  z.object({
    newest: retentionRules.newest.default(defaults.newest),
    hourly: retentionRules.hourly.default(defaults.hourly),
    daily: retentionRules.daily.default(defaults.daily),
    weekly: retentionRules.weekly.default(defaults.weekly),
    monthly: retentionRules.monthly.default(defaults.monthly),
  });

/** The retention in a record or a job, where an omitted rule keeps nothing. */
export const StoredRetentionSchema = withRetentionDefaults({ newest: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 });

export const TakeVmBackupInputSchema = z.object({
  vm: FullNameSchema,
  ...VmBackupDestinationSchema.shape,
  full: z
    .boolean()
    .optional()
    .describe('Read all data instead of only the changed blocks. The data is still deduplicated.'),
  verify: z
    .boolean()
    .default(true)
    .describe('Verify the backup by booting it in a temporary VM without network access.'),
});
export type TakeVmBackupInput = z.output<typeof TakeVmBackupInputSchema>;

/** The payload of a `vm.backup` job. Quorate sets `vmId` and `project`, and then uses `vm` only for messages. */
export const VmBackupPayloadSchema = TakeVmBackupInputSchema.extend({
  vmId: VmIdSchema,
  project: ProjectNameSchema,
  /** Accepted only in a job that was created by `policy:NAME`. */
  policy: FullNameSchema.optional(),
  /** Accepted only in a job of a policy or a schedule. The default is the retention of cluster backups. */
  retention: StoredRetentionSchema.optional(),
});
export type VmBackupPayload = z.output<typeof VmBackupPayloadSchema>;

export const OneVmBackupSchema = z.object({ id: VmBackupIdSchema });
/** The 202 response: the job will carry out the request. */
export const VmBackupTaskSchema = z.object({ id: z.string(), jobId: JobIdSchema });
export type VmBackupTask = z.infer<typeof VmBackupTaskSchema>;

/** A request to restore a backup. The response is the same as for creating a VM. */
export const RestoreVmBackupInputSchema = OneVmBackupSchema.extend({
  as: FullNameSchema.describe(
    "Name of the restored VM. Under the last name of a deleted original, the VM gets the original's ID, MAC and IP addresses, port forwarding rules and HA setting.",
  ),
  isolated: z
    .boolean()
    .optional()
    .describe(
      'Disconnect the VM from other VMs and the outside. Default: true for a copy, and the backed-up setting if the VM replaces the original.',
    ),
  newIdentity: z.boolean().optional().describe("Create an independent copy even under the original's name."),
  ha: z
    .boolean()
    .optional()
    .describe('Enable high availability (HA). Default: off, unless the VM replaces the original.'),
  node: MemberNameSchema.optional().describe(
    'Node for the new VM. Default: the node with the smallest share of its memory allocated.',
  ),
  pool: ComputeNameSchema.optional().describe(
    "Storage pool for all disks. Default: each disk's original pool, or the project's default pool if that is unavailable.",
  ),
  nics: z
    .array(NicRequestSchema)
    .max(8)
    .optional()
    .describe(
      'NICs of the new VM. Default: the networks of the original VM, with new addresses and no port forwarding unless the VM replaces the original.',
    ),
  start: z.boolean().default(false),
  copyFirst: CopyFirstSchema,
});
export type RestoreVmBackupInput = z.output<typeof RestoreVmBackupInputSchema>;

export const DeleteVmBackupInputSchema = OneVmBackupSchema.extend({
  confirm: z.string().max(64).optional().describe('The name of the backed-up VM, as confirmation.'),
});
export type DeleteVmBackupInput = z.output<typeof DeleteVmBackupInputSchema>;

/**
 * Explains why, and until when, a project, a pool or a node is still in use after its backups were deleted.
 *
 * @param deadlinesMs - The end of each backup's recovery period in Unix milliseconds, or 0 if it has none.
 */
export const getDeletedBackupsHint = (deadlinesMs: readonly number[]): Wording => {
  const lastMs = deadlinesMs.reduce((latestMs, deadlineMs) => Math.max(latestMs, deadlineMs), 0);
  const end = lastMs === 0 ? '' : ` The last period ends at ${new Date(lastMs).toISOString()}.`;
  return advice`Deleted backups are removed within a day after their recovery period ends.${end} To remove them earlier, list them with ${step('list-deleted-vm-backups')}, and run "quorated backup purge ID" as root on a replica.`;
};

/** The repository whose next prune frees the space of a backup that root has removed. */
export const PurgeVmBackupOutputSchema = z.object({ id: z.string(), repository: z.string() });

export const CopyVmBackupInputSchema = OneVmBackupSchema.extend(VmBackupDestinationSchema.shape);
export type CopyVmBackupInput = z.output<typeof CopyVmBackupInputSchema>;

/** The 202 response to a scan request. The job's result has the schema `VmBackupScanResultSchema`. */
export const ScanVmBackupsInputSchema = z.object({
  acceptProject: ProjectNameSchema.optional().describe(
    'Also add the backups of an earlier project with this name. The current project of that name then owns them.',
  ),
});
export type ScanVmBackupsInput = z.output<typeof ScanVmBackupsInputSchema>;
export const ScanVmBackupsOutputSchema = z.object({ jobId: JobIdSchema });
export const VmBackupScanResultSchema = z.object({
  found: z.number(),
  /** The number of backups that were skipped, because this release cannot read their format. */
  unsupported: z.number(),
  /** The number of restic snapshots without a valid manifest. They are not listed as backups. */
  ignored: z.number(),
  /** The number of listed backups that no longer exist. */
  missing: z.number(),
  /** One message for each location that could not be scanned. */
  errors: z.array(z.string()),
  /** The reason if the object store is among those locations. */
  objectStoreError: z.string().nullable(),
  /** The projects whose backups were skipped, because the project was deleted or replaced. Absent if there are none. */
  replacedProjects: z.array(z.string()).optional(),
});
export type VmBackupScanResult = z.output<typeof VmBackupScanResultSchema>;

/** Explains an entry of `replacedProjects`, for the job's log and the CLI. */
export const describeReplacedProject = (name: string): string =>
  `Skipped the VM backups of another project that was also named ${name}. To give them to project ${name}, run ${step('scan-backups', null, `--accept-project ${name}`)}.`;

/** Explains the field `unsupported` of a scan's result, for the job's log and the CLI. */
export const describeUnsupportedBackups = (count: number): string =>
  `Skipped ${pluralize(count, 'VM backup')} in an unsupported format. ` +
  'Nothing was changed or deleted. To extract a disk with restic, see "Restore without Quorate" in the documentation.';

/** A restic repository, which holds the backups of one project at one destination. */
export const BackupRepositorySchema = z.object({
  id: z.string(),
  project: z.string(),
  place: LocationSchema,
  url: z.string().describe("The value for restic's `--repo` option. A relative path starts at the pool's directory."),
  isReadOnly: z.boolean().describe('True if the repository was created before the cluster was restored or recovered.'),
  createdAt: z.string(),
  backupCount: z.number().int(),
  sizeBytes: z.number().describe('The size after the last prune, plus the size of the backups since then.'),
  prunedAt: z.string().nullable(),
  lastCheck: z
    .object({
      at: z.string(),
      isIntact: z.boolean(),
      readData: z.boolean(),
      isDaily: z.boolean().optional().describe('True if the daily check passed, which reads a share of the data.'),
      output: z.string(),
    })
    .nullable(),
});
export type BackupRepository = z.infer<typeof BackupRepositorySchema>;
export const ListBackupRepositoriesOutputSchema = z.object({ repositories: z.array(BackupRepositorySchema) });

export const OneBackupRepositorySchema = z.object({
  id: z.string().regex(/^[0-9a-f]{12}$/, 'must be a repository ID of 12 hexadecimal digits'),
});
export const CheckBackupRepositoryInputSchema = OneBackupRepositorySchema.extend({
  readData: z.boolean().default(false).describe('Read and verify all data, in addition to the structure.'),
});
export type CheckBackupRepositoryInput = z.output<typeof CheckBackupRepositoryInputSchema>;
export const BackupRepositoryPasswordSchema = z.object({ id: z.string(), url: z.string(), password: z.string() });

/**
 * Returns the backups that become inaccessible without this node, because they are in one of its unshared pools.
 *
 * @param sharedPools - The names of the shared storage pools.
 */
export const findBackupsOnlyOnNode = (
  node: string,
  { backups }: ListVmBackupsOutput,
  sharedPools: readonly string[],
): VmBackup[] =>
  backups.filter(({ place }) => place.kind === 'node' && place.node === node && !sharedPools.includes(place.pool));
