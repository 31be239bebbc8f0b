/**
 * Stores the records of VM backups and of their repositories. A backup's key is the ID of the job that created it. Its
 * record is written before any data, and is deleted after the snapshot.
 */

import { BackupDamageSchema, BackupRepositorySchema } from '@quorate/core/api/vm-backups';
import { sortNewestFirst } from '@quorate/core/cluster-backups/snapshots/order';
import { JobIdSchema } from '@quorate/core/jobs/job-id-schema';
import { DescriptionSchema, LabelsSchema } from '@quorate/core/resources/metadata';
import { BackupFileSchema, VerificationOutcomeSchema } from '@quorate/core/vm-backups/backup-calls';
import { ResticIdSchema } from '@quorate/core/vm-backups/repository-calls';
import { FirmwareVolumeKindSchema } from '@quorate/core/vms/firmware';
import { FullNameSchema, PoolLocationSchema, VmSpecSchema } from '@quorate/core/vms/vm';
import { VM_SETTING_FIELDS } from '@quorate/core/vms/vm-settings';
import * as z from 'zod';
import { createCodec, type RecordsEtcd } from '../../../platform/store/records';
import { createRecordStore } from './pool';
import { BackupDevicesSchema } from './vm-backup-devices';

/** The format version of manifests and records. */
export const BACKUP_FORMAT_VERSION = 4;

const LocationSchema = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('node'), node: z.string(), pool: PoolLocationSchema }),
  z.object({ kind: z.literal('object-store'), bucket: z.string() }),
]);
/** Where a backup is stored. Records call this `place`. */
export type BackupLocation = z.infer<typeof LocationSchema>;
export type PoolBackupLocation = Extract<BackupLocation, { kind: 'node' }>;

/** A record's `name` follows a rename. The manifest file keeps the name with which it was written. */
const VmIdentitySchema = VmSpecSchema.pick({ id: true, name: true, project: true });

const DescriptionFieldsSchema = z.object({
  id: JobIdSchema,
  /** The fencing token of the job attempt that created the backup. */
  fence: z.string().regex(/^\d{1,20}$/),
  vm: VmIdentitySchema.extend({
    ...VmSpecSchema.pick({ cpus: true, memoryBytes: true, placement: true }).shape,
    /** Distinguishes the project from another project with the same name. Absent if the project has no record. */
    projectId: z.string().optional(),
    labels: LabelsSchema,
    description: DescriptionSchema,
    /** The entries of `VM_SETTINGS`, including those that only a newer version knows. */
    settings: z.looseObject(VM_SETTING_FIELDS),
    networks: z.array(FullNameSchema),
    devices: BackupDevicesSchema,
    /** The backup contains the cloud-init seed. A VM that has never booted has its user only there. */
    includesSeed: z.boolean(),
    firmwareVolumes: z.array(FirmwareVolumeKindSchema).max(2),
  }),
  takenAtMs: z
    .number()
    .min(0)
    .max(2 ** 47),
  takenBy: z.string().max(256),
  wasRunning: z.boolean(),
});

/** The result of the node call `backup.create`. */
const ContentSchema = z.object({
  snapshotId: ResticIdSchema,
  treeId: ResticIdSchema,
  /** In the order of the VM's volumes: disks, firmware state, seed. */
  files: z.array(BackupFileSchema),
  wasFrozen: z.boolean(),
  isIncremental: z.boolean(),
  readBytes: z.number(),
  storedBytes: z.number(),
});

/** Protects a backup from users who are not administrators. It never changes. See "Retention lock" in DESIGN.md. */
const RetentionLockSchema = z.object({
  /** When the lock ends, in Unix milliseconds. */
  untilMs: z.number(),
  /** For a scheduled backup, the rules that may delete the backup earlier, and the time from which they may. */
  rotation: z
    .object({
      retention: z.record(z.string(), z.number()),
      /** The time zone in which the rules count periods. Absent for UTC. */
      zone: z.string().optional(),
      /** When the backup's job was enqueued, which decides the period that the backup counts for. */
      requestedAtMs: z.number().optional(),
      fromMs: z.number(),
    })
    .optional(),
});
export type RetentionLock = z.infer<typeof RetentionLockSchema>;

/** Everything that is needed to list and restore a backup. It is also stored in the repository (`manifest.ts`). */
// @stored vm-backup/manifest
export const ManifestSchema = DescriptionFieldsSchema.extend({
  v: z.literal(BACKUP_FORMAT_VERSION),
  policy: z.string().optional(),
  /** The ID of the original backup, also for a copy of a copy. */
  copyOf: JobIdSchema.optional(),
  /** Higher than that of every earlier backup of the VM. A copy has the value of its original. Absent in 0.5.0. */
  sequence: DescriptionFieldsSchema.shape.fence.optional(),
  lock: RetentionLockSchema,
  content: ContentSchema,
});
export type Manifest = z.infer<typeof ManifestSchema>;

// @stored etcd/compute/vm-backups
export const VmBackupRecordSchema = ManifestSchema.extend({
  /** Only a backup in the phase `kept` is usable. One in the phase `deleted` is complete, and can be undeleted. */
  phase: z.enum(['creating', 'kept', 'deleting', 'deleted']),
  /** In the phase `deleted`, the end of the recovery period in Unix milliseconds. 0 once the removal has started. */
  recoverableUntilMs: z.number().optional(),
  /** Retention ignores an undeleted backup until this time, in Unix milliseconds. */
  keptUntilMs: z.number().optional(),
  place: LocationSchema,
  /**
   * The job that creates or deletes the backup, and the cluster generation in which that job ran. `hasFailedCleanup` is set once
   * a failed cleanup after that job was reported.
   */
  work: z
    .object({ jobId: z.string(), generation: z.number().int(), hasFailedCleanup: z.boolean().optional() })
    .nullable(),
  /** The jobs that read the backup. An entry has no effect once its job has ended. */
  readers: z.array(z.string()).optional(),
  repository: z.string(),
  /** The most that the backup can add to a pool. It counts toward the project's share in the phase `creating`. */
  reservedBytes: z.number().optional(),
  /** Null until the node has stored the snapshot. */
  content: ContentSchema.nullable(),
  verification: z
    .object({ at: z.string(), outcome: VerificationOutcomeSchema, message: z.string(), consoleText: z.string() })
    .nullable(),
  /**
   * Set while the backup cannot be restored completely, null after its repair, and absent if it was never corrupt. See
   * "Corrupt repositories" in the design of VM backups.
   */
  damage: BackupDamageSchema.nullish(),
});
export type VmBackupRecord = z.infer<typeof VmBackupRecordSchema>;
/** The record of a backup whose snapshot has been stored. */
export type StoredVmBackup = VmBackupRecord & Manifest;
export const vmBackupCodec = createCodec(VmBackupRecordSchema);

/** The state of the job `vm.backup-scrub` for one repository. Times are in Unix milliseconds. */
const ScrubStateSchema = z.object({
  /** The next step of the rotation through the packs. See `scrub-plan.ts`. */
  nextStep: z.number().int(),
  /** When the last daily run finished. */
  finishedAtMs: z.number(),
  /** The number of requests for an additional run since the last run that served all requests. */
  requests: z.number().int(),
  /** Not null from a failed read until all packs were read. It lists the packs that the reader has named. */
  suspectPacks: z.array(ResticIdSchema).nullable(),
  /** The latest job, and the time before which no other job replaces it if it fails. */
  job: z.object({ id: z.string(), retryAtMs: z.number() }).nullable(),
});
export type ScrubState = z.infer<typeof ScrubStateSchema>;

// @stored etcd/compute/backup-repositories
export const RepositoryRecordSchema = BackupRepositorySchema.pick({
  id: true,
  project: true,
  url: true,
  createdAt: true,
  sizeBytes: true,
  prunedAt: true,
  lastCheck: true,
}).extend({
  v: z.literal(1),
  /** The lineage of the cluster that created the repository. No other lineage changes the repository. */
  lineage: z.string(),
  place: LocationSchema,
  /** Encrypted with the cluster key. */
  password: z.string(),
  /** The new password while a change is in progress, encrypted with the cluster key. */
  nextPassword: z.string().optional(),
  /** A random value from which, together with the password, a new repository's master key is derived. */
  keySalt: z.string().optional(),
  /** The bucket's settings, encrypted with the cluster key, while instant restores read the listed backups. */
  retainedBucket: z.object({ ciphertext: z.string(), backups: z.array(z.string()) }).optional(),
  /** Absent until the first run is enqueued. */
  scrub: ScrubStateSchema.optional(),
});
export type RepositoryRecord = z.infer<typeof RepositoryRecordSchema>;
export const repositoryCodec = createCodec(RepositoryRecordSchema);

/** The condition in a VM's status that says whether the VM's latest backup job succeeded. */
export const BACKED_UP_CONDITION = 'BackedUp';

export const createVmBackupsStore = (etcd: RecordsEtcd) =>
  createRecordStore(etcd, { schema: VmBackupRecordSchema, kind: 'compute/vm-backups' });
export type VmBackupsStore = ReturnType<typeof createVmBackupsStore>;

export const createRepositoriesStore = (etcd: RecordsEtcd) =>
  createRecordStore(etcd, { schema: RepositoryRecordSchema, kind: 'compute/backup-repositories' });
export type RepositoriesStore = ReturnType<typeof createRepositoriesStore>;

/** Returns true for a backup that a tick of a policy or a schedule has created. A manual run and a copy are not. */
export const isScheduledBackup = ({ policy, takenBy, copyOf }: VmBackupRecord): boolean =>
  copyOf === undefined && (policy !== undefined || /^schedule:[^/]+$/.test(takenBy));

/** Returns true for a listed backup that is not corrupt and has not failed verification. */
export const isUsable = ({ phase, damage, verification }: VmBackupRecord): boolean =>
  phase === 'kept' && !damage && verification?.outcome !== 'failed';

/** Returns true for a backup whose restic snapshot has been stored. */
export const hasSnapshot = (record: VmBackupRecord): record is StoredVmBackup => record.content !== null;

type OrderFields = Pick<Manifest, 'copyOf' | 'fence' | 'sequence' | 'takenAtMs'>;

/** The fencing token orders the backups of 0.5.0, except for a copy, whose token is only an upper bound. */
export const getBackupSequence = ({ sequence, copyOf, fence }: OrderFields): bigint | null =>
  sequence === undefined && copyOf !== undefined ? null : BigInt(sequence ?? fence);

/** Sorts VM backups with the newest data first, whatever their dates are. */
export const sortVmBackups = <T extends OrderFields>(backups: readonly T[]): T[] =>
  sortNewestFirst(backups, (backup) => ({
    sequence: getBackupSequence(backup),
    maxSequence: BigInt(backup.fence),
    atMs: backup.takenAtMs,
  }));
