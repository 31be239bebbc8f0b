/** The schemas that report the snapshots of a cluster, their copies, and the status of its backups. */

import * as z from 'zod';
import { StepsSchema } from '../../steps/step-schema';
import { ContinuousStatusSchema } from './continuous';
import { SnapshotEncodingSchema } from './encoding';
import { SnapshotOriginSchema } from './manifest';
import { ObjectLockStatusSchema } from './object-lock-status';
import { VerificationCheckSchema } from './verification';

const CheckSchema = z.object({
  check: VerificationCheckSchema,
  outcome: z.enum(['passed', 'failed', 'skipped']),
  detail: z.string(),
});

/** One copy of a snapshot file, on a replica or in an object store. */
export const SnapshotCopySchema = z.object({
  /** The name of the replica, or `s3:<bucket>@<host>` for a copy in an object store. */
  replica: z.string(),
  /** The replica from which this copy was downloaded, or null if the snapshot was created or imported here. */
  copiedFrom: z.string().nullable(),
  /** False if the replica, and therefore the file, is unreachable. */
  isReachable: z.boolean(),
  /**
   * True if the host is no longer a member. The copy then does not count as a backup, and its record is deleted once a
   * newer verified snapshot exists.
   */
  isReplicaRemoved: z.boolean().optional(),
  verification: z.object({
    state: z.enum(['verified', 'failed', 'pending']),
    at: z.string().nullable(),
    checks: z.array(CheckSchema),
    /** The measured time to restore the snapshot and start an etcd from it, until that etcd responded. */
    restoreMs: z.number().nullable(),
  }),
});

export const SnapshotSchema = z.object({
  name: z.string(),
  origin: SnapshotOriginSchema,
  takenAt: z.string(),
  /**
   * The latest time at which the cluster state was still unchanged. The snapshot is equivalent to one created at this
   * time.
   */
  currentAt: z.string(),
  sizeBytes: z.number().int(),
  sha256: z.string(),
  /**
   * The compression, the encryption and the decoded contents of the file. Absent if the file is stored as etcd wrote
   * it.
   */
  encoding: SnapshotEncodingSchema.optional(),
  revision: z.string().nullable(),
  /** The number of records of each kind, or null if they have not been counted yet. */
  keys: z.record(z.string(), z.number().int()).nullable(),
  /** False if the snapshot is from another cluster, or from before a restore. */
  isOfThisCluster: z.boolean(),
  /** True if the snapshot is from this cluster, but from before a restore, an undo or a recovery. */
  isFromEarlierGeneration: z.boolean().optional(),
  generation: z.number().int().nullable(),
  durationMs: z.number(),
  copies: z.array(SnapshotCopySchema).min(1),
  /** The best state of any copy. One verified copy makes the snapshot verified. */
  state: z.enum(['verified', 'failed', 'pending']),
});
export type Snapshot = z.infer<typeof SnapshotSchema>;

const FailureSchema = z.object({
  at: z.string(),
  code: z.string(),
  message: z.string(),
  hint: z.string().optional().describe('How to fix the failure.'),
  steps: StepsSchema,
});

/**
 * The status of cluster backups: each replica's settings and latest results, and the age of the newest verified copies.
 */
export const BackupStatusSchema = z.object({
  replicas: z.array(
    z.object({
      replica: z.string(),
      enabled: z.boolean(),
      intervalMs: z.number(),
      dir: z.string(),
      retention: z.object({
        newest: z.number(),
        hourly: z.number(),
        daily: z.number(),
        weekly: z.number(),
        monthly: z.number(),
      }),
      freeBytes: z.number().nullable(),
      lastSuccessAt: z.string().nullable(),
      lastFailure: FailureSchema.nullable(),
      nextAt: z.string().nullable(),
      /**
       * The status of the replica's uploads to the object store and, in `ping`, of its monitoring pings. Each is absent
       * if it is not configured.
       */
      offSite: z
        .object({ place: z.string(), lastSuccessAt: z.string().nullable(), lastFailure: FailureSchema.nullable() })
        .optional(),
      ping: z.object({ lastSuccessAt: z.string().nullable(), lastFailure: FailureSchema.nullable() }).optional(),
    }),
  ),
  /**
   * The age of the newest verified snapshot, or null if there is none. `newestOffHostAgeMs` counts only snapshots that
   * are verified on two replicas or stored in an object store.
   */
  newestVerifiedAgeMs: z.number().nullable(),
  newestOffHostAgeMs: z.number().nullable(),
  /** The smallest `workers.backup.target_age` of all replicas, or null if no replica creates backups. */
  targetAgeMs: z.number().nullable(),
  /** The most recently measured restore time, or null if no snapshot was ever verified. */
  restoreMs: z.number().nullable(),
  /**
   * The status of continuous backup: the uploading replica, the destination, and how much would be lost if all replicas
   * failed. Absent if continuous backup is disabled or has not started.
   */
  continuous: ContinuousStatusSchema.optional(),
  /** The status of S3 Object Lock. Absent if neither a replica nor the bucket uses it. */
  objectLock: ObjectLockStatusSchema.optional(),
});
export type BackupStatus = z.infer<typeof BackupStatusSchema>;
