/**
 * Schemas of the backup records in etcd: the snapshot catalog, each replica's backup state, and the backup policy. The
 * catalog has one record for each snapshot file on each replica, written by the replica that stores the file.
 */

import * as z from 'zod';
import { BackupDestinationSchema, BackupRulesSchema } from '../../config/backup-schema';
import { OffSiteStateSchema, PingStateSchema, StoredFailureSchema } from './follow-up';
import { ManifestSchema } from './manifest';
import { ObjectLockStateSchema } from './object-lock-status';
import { BackupRulesTextSchema } from './rules-text';
import { VerificationSchema } from './verification';

// @stored etcd/backups/snapshots
export const CatalogRecordSchema = z.object({
  v: z.literal(1),
  manifest: ManifestSchema,
  /** The verification result of this copy, or null if the copy has not been verified yet. */
  verification: VerificationSchema.nullable(),
  /** The replica that the file was copied from, or null if the file was created or imported on this replica. */
  copiedFrom: z.string().nullable(),
  /** The latest time at which the cluster state was found unchanged since the snapshot, in Unix milliseconds. */
  currentAtMs: z.number(),
  /** Set when a user fetches or undeletes the snapshot. Retention does not delete it before this time. */
  keptUntilMs: z.number().optional(),
  /** For a copy that its upload has encrypted, the stored object. `manifest` describes the decrypted file. */
  encrypted: z.object({ keyId: z.string(), sizeBytes: z.number() }).optional(),
  /** True if the snapshot was created while this cluster was suspended as a clone, so it belongs to the clone. */
  isFromClone: z.boolean().optional(),
});
export type CatalogRecord = z.output<typeof CatalogRecordSchema>;

const RetentionSchema = z.object({
  newest: z.number(),
  hourly: z.number(),
  daily: z.number(),
  weekly: z.number(),
  monthly: z.number(),
  zone: z.string().optional(),
});

/** A replica's backup settings and latest results, used by health checks, metrics and the dashboard. */
// @stored etcd/backups/states
export const BackupStateSchema = z.object({
  v: z.literal(1),
  replica: z.string(),
  /**
   * The replica's effective policy. A replica with `enabled: false` can still store copies. `each` means that every
   * replica creates its own snapshots, and `copies` that the replica copies the snapshots of other replicas.
   */
  policy: z.object({
    enabled: z.boolean(),
    intervalMs: z.number(),
    dir: z.string(),
    retention: RetentionSchema,
    each: z.boolean(),
    copies: z.boolean(),
    targetAgeMs: z.number(),
  }),
  /** The rules in the replica's configuration, which apply while no cluster policy is set. */
  fileRules: BackupRulesTextSchema,
  /**
   * The keys that the replica's configuration sets explicitly, mapped to where they are set. These keys override the
   * cluster policy.
   */
  explicitKeys: z.record(z.string(), z.string()),
  /** The lower retention that a restored policy requests and that no user has confirmed yet, or null if none. */
  desiredRetention: RetentionSchema.nullable().optional(),
  /** Whether the backup directory is on the same disk as the etcd data. Absent if unknown. */
  isOnDataDisk: z.boolean().optional(),
  /** The `edit` ID of the cluster policy that the replica has applied, or null if there is no cluster policy. */
  followedEdit: z.string().nullable().optional(),
  /** The free space in the backup directory, or null if it cannot be determined. */
  freeBytes: z.number().nullable(),
  lastSuccessAtMs: z.number().nullable(),
  /** The error of the latest attempt, or null if that attempt succeeded. */
  lastFailure: StoredFailureSchema.nullable(),
  failuresInRow: z.number().int().nonnegative(),
  /** The time of the next backup, or null if backups are disabled or another replica creates the next backup. */
  nextAtMs: z.number().nullable(),
  /** The state of uploads to the object store. Absent if no object store is configured. */
  offSite: OffSiteStateSchema.optional(),
  ping: PingStateSchema.optional(),
  /** Absent if neither the replica nor its bucket uses S3 Object Lock. */
  objectLock: ObjectLockStateSchema.optional(),
});
export type BackupState = z.output<typeof BackupStateSchema>;

/** The stored cluster-wide backup policy. */
// @stored etcd/backups/policy
export const BackupPolicyRecordSchema = z.object({
  v: z.literal(1),
  place: BackupDestinationSchema.optional(),
  rules: BackupRulesTextSchema.refine(
    (rules) => BackupRulesSchema.safeParse(rules).success,
    'contains backup rules that this version of Quorate does not support',
  ),
  setBy: z.string(),
  setAtMs: z.number(),
  /** A unique ID that changes with every update of the policy. */
  edit: z.string(),
});
export type BackupPolicyRecord = z.output<typeof BackupPolicyRecordSchema>;

/** Returns the encryption context of the policy's secret access key or ping URL. */
export const policySecretContext = (use: 's3' | 'ping'): string => `backup policy ${use}`;
