/** Snapshots of the whole state: taken, verified by restoring them, copied to other replicas. `/v1/backups`. */

import { z } from 'zod';
import { ContinuousStatusSchema } from '../backup/continuous';
import { SnapshotEncodingSchema } from '../backup/encoding';
import { SnapshotOriginSchema } from '../backup/manifest';
import { snapshotTimeOf } from '../backup/snapshot-name';
import { VerificationCheckSchema } from '../backup/verification';
import { currentErrorCode } from '../versions/legacy-names';
import { JobIdSchema } from './jobs';
import { SearchSchema, TotalSchema } from './search';

export const SnapshotNameSchema = z
  .string()
  .refine(
    (name) => snapshotTimeOf(name) !== null,
    'must be a backup name of the form quorate-<UTC time>-<digits>.db, as shown in the backup list',
  );
/** Of a replica, or of a place that is none: `s3:<bucket>@<host>`. */
const ReplicaNameSchema = z.string().min(1).max(640);

const CheckSchema = z.object({
  check: VerificationCheckSchema,
  outcome: z.enum(['passed', 'failed', 'skipped']),
  detail: z.string(),
});

/** One file on one replica. */
export const SnapshotCopySchema = z.object({
  /** Its name; `s3:<bucket>@<host>` for a copy in an object store. */
  replica: z.string(),
  /** The replica it was pulled from; null: taken or imported there. */
  copiedFrom: z.string().nullable(),
  /** False: its replica is away, and so is the file. */
  isReachable: z.boolean(),
  /** True: its host is no member any more; it proves nothing, and its record goes once there is a newer verified snapshot. */
  isReplicaRemoved: z.boolean().optional(),
  verification: z.object({
    state: z.enum(['verified', 'failed', 'not-yet']),
    at: z.string().nullable(),
    checks: z.array(CheckSchema),
    /** Measured: restoring it and starting an etcd with it until that answered. */
    restoreMs: z.number().nullable(),
  }),
});

export const SnapshotSchema = z.object({
  name: z.string(),
  origin: SnapshotOriginSchema,
  takenAt: z.string(),
  /** Nothing had changed up to here: as good as one taken then. */
  currentAt: z.string(),
  sizeBytes: z.number().int(),
  sha256: z.string(),
  /** When the file is compressed or encrypted: how, and what it holds. Absent: as etcd wrote it. */
  encoding: SnapshotEncodingSchema.optional(),
  revision: z.string().nullable(),
  /** Records by kind; null: not counted yet. */
  keys: z.record(z.string(), z.number().int()).nullable(),
  /** False: of another cluster, or from before a restore. */
  isOfThisCluster: z.boolean(),
  /** True: of this very cluster, from before a restore, an undo or a recovery. */
  isFromEarlierGeneration: z.boolean().optional(),
  generation: z.number().int().nullable(),
  durationMs: z.number(),
  copies: z.array(SnapshotCopySchema).min(1),
  /** The best any copy has: one verified copy makes the snapshot verified. */
  state: z.enum(['verified', 'failed', 'not-yet']),
});
export type Snapshot = z.infer<typeof SnapshotSchema>;

export const ListSnapshotsInputSchema = z.object({
  limit: z.number().int().min(1).max(500).default(100),
  /** `nextCursor` of the page before. */
  cursor: SnapshotNameSchema.optional(),
  search: SearchSchema,
});
/** Newest first. */
export const ListSnapshotsOutputSchema = z.object({
  snapshots: z.array(SnapshotSchema),
  nextCursor: SnapshotNameSchema.nullable(),
  total: TotalSchema,
});

export const SnapshotInputSchema = z.object({ name: SnapshotNameSchema });
export const SnapshotOutputSchema = z.object({ snapshot: SnapshotSchema });

const FailureSchema = z.object({
  at: z.string(),
  code: z.string().overwrite(currentErrorCode),
  message: z.string(),
  hint: z.string().optional().describe('How to fix the failure.'),
});

/** How backups stand: what each replica is set to do, how it went, and how old the newest proven copies are. */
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
      /** Its copies in an object store, and its signs of life; absent: there are none in its configuration. */
      offSite: z
        .object({ place: z.string(), lastSuccessAt: z.string().nullable(), lastFailure: FailureSchema.nullable() })
        .optional(),
      ping: z.object({ lastSuccessAt: z.string().nullable(), lastFailure: FailureSchema.nullable() }).optional(),
    }),
  ),
  /** Age of the newest verified snapshot anywhere, and of the newest that is verified on two replicas or lies in an object store, milliseconds; null: none. */
  newestVerifiedAgeMs: z.number().nullable(),
  newestOffHostAgeMs: z.number().nullable(),
  /** What the configuration promises: the smallest `workers.backup.target_age`. Null: no replica takes backups. */
  targetAgeMs: z.number().nullable(),
  /** The newest measured time to restore; null: never verified. */
  restoreMs: z.number().nullable(),
  /** The continuous copy: who brings it where, and how much the loss of all replicas would cost. Absent: it is off, or has not begun. */
  continuous: ContinuousStatusSchema.optional(),
});
export type BackupStatus = z.infer<typeof BackupStatusSchema>;
export const BackupStatusOutputSchema = z.object({ status: BackupStatusSchema });

/** `POST /v1/backups`: takes one now, as a job; `replica` null: whichever the cluster prefers. */
export const TakeSnapshotInputSchema = z.object({ replica: ReplicaNameSchema.nullable().default(null) });
/** `POST /v1/backups/{name}/verify`: restores it in a throwaway etcd, as a job, where `replica` has a copy. */
export const VerifySnapshotInputSchema = z.object({
  name: SnapshotNameSchema,
  replica: ReplicaNameSchema.nullable().default(null),
});
/** `POST /v1/backups/{name}/fetch`: brings a copy from the object store back to a replica that knows it, as a job; there it is verified. */
export const FetchSnapshotInputSchema = z.object({
  name: SnapshotNameSchema,
  replica: ReplicaNameSchema.nullable().default(null),
});
export const SnapshotJobOutputSchema = z.object({ jobId: JobIdSchema, links: z.object({ self: z.string() }) });

/** `DELETE /v1/backups/{name}`: the file and its manifest on every replica that has it, or on one. The newest verified one is refused without `force`. */
export const DeleteSnapshotInputSchema = z.object({
  name: SnapshotNameSchema,
  replica: ReplicaNameSchema.nullable().default(null),
  force: z.boolean().default(false),
});
export const DeleteSnapshotOutputSchema = z.object({ deleted: z.array(z.string()), waiting: z.array(z.string()) });

/** `POST /v1/backups/{name}/download`, `…/upload`: a ticket to fetch or send the file without further credentials, for a while. */
export const SnapshotTransferInputSchema = z.object({ name: SnapshotNameSchema });
export const SnapshotDownloadSchema = z.object({
  /** Paths at this replica, with the ticket in them: `GET`. */
  file: z.string(),
  manifest: z.string(),
  sizeBytes: z.number().int(),
  sha256: z.string(),
  expiresAt: z.string(),
});
export type SnapshotDownload = z.infer<typeof SnapshotDownloadSchema>;
/** `file`: `PUT` the snapshot there, as application/octet-stream. */
export const SnapshotUploadSchema = z.object({ file: z.string(), expiresAt: z.string() });
export type SnapshotUpload = z.infer<typeof SnapshotUploadSchema>;
export const ImportedSnapshotSchema = z.object({
  name: SnapshotNameSchema,
  sizeBytes: z.number().int(),
  sha256: z.string(),
  replica: z.string(),
});
export type ImportedSnapshot = z.infer<typeof ImportedSnapshotSchema>;
