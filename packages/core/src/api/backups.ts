/**
 * API schemas for cluster backups (`/v1/backups`). A backup is an etcd snapshot of the whole cluster state. It is
 * verified by a test restore and copied to other replicas.
 */

import * as z from 'zod';
import { DeletionReasonSchema } from '../cluster-backups/snapshots/deleted';
import { BackupStatusSchema, SnapshotSchema } from '../cluster-backups/snapshots/reports';
import { parseSnapshotTime } from '../cluster-backups/snapshots/snapshot-name';
import { JobIdSchema } from '../jobs/job-id-schema';
import { SearchSchema, TotalSchema } from './search';

export const SnapshotNameSchema = z
  .string()
  .refine(
    (name) => parseSnapshotTime(name) !== null,
    'must be a backup name of the form quorate-<UTC time>-<digits>.db, as shown in the backup list',
  );
/** The name of a replica, or `s3:<bucket>@<host>` for an object store. */
const ReplicaNameSchema = z.string().min(1).max(640);

export const ListSnapshotsInputSchema = z.object({
  limit: z.number().int().min(1).max(500).default(100),
  /** The `nextCursor` value from the previous page. */
  cursor: SnapshotNameSchema.optional(),
  search: SearchSchema,
});
/** One page of snapshots, newest first. */
export const ListSnapshotsOutputSchema = z.object({
  snapshots: z.array(SnapshotSchema),
  nextCursor: SnapshotNameSchema.nullable(),
  total: TotalSchema,
});

export const SnapshotInputSchema = z.object({ name: SnapshotNameSchema });
export const SnapshotOutputSchema = z.object({ snapshot: SnapshotSchema });

export const BackupStatusOutputSchema = z.object({ status: BackupStatusSchema });

/** `POST /v1/backups`: starts a job that creates a backup. If `replica` is null, the cluster chooses the replica. */
export const TakeSnapshotInputSchema = z.object({ replica: ReplicaNameSchema.nullable().default(null) });
/** `POST /v1/backups/{name}/verify`: starts a job that restores the copy on `replica` into a temporary etcd. */
export const VerifySnapshotInputSchema = z.object({
  name: SnapshotNameSchema,
  replica: ReplicaNameSchema.nullable().default(null),
});
/**
 * `POST /v1/backups/{name}/fetch`: starts a job that downloads a copy from the object store to a replica that uses this
 * store, and verifies the copy there.
 */
export const FetchSnapshotInputSchema = z.object({
  name: SnapshotNameSchema,
  replica: ReplicaNameSchema.nullable().default(null),
});
export const SnapshotJobOutputSchema = z.object({ jobId: JobIdSchema, links: z.object({ self: z.string() }) });

/**
 * `DELETE /v1/backups/{name}`: deletes the backup on one replica or on all. It can be undeleted during the recovery
 * period. Deleting the newest verified backup requires `force`.
 */
export const DeleteSnapshotInputSchema = z.object({
  name: SnapshotNameSchema,
  replica: ReplicaNameSchema.nullable().default(null),
  force: z.boolean().default(false),
});
export const SnapshotDeletionPlanSchema = z.object({
  effects: z.array(z.string()).describe('Sentences that say what the deletion of all copies would do.'),
  requiresForce: z.boolean().describe('True for the latest verified backup.'),
});
export const DeleteSnapshotOutputSchema = z.object({ deleted: z.array(z.string()), waiting: z.array(z.string()) });

const DeletedSnapshotSchema = z.object({
  name: z.string(),
  sizeBytes: z.number(),
  reason: DeletionReasonSchema.describe('`move` means that the backup directory has changed.'),
  recoverableUntil: z.string().describe('When the last deleted copy is removed permanently.'),
  locations: z.array(z.string()).describe('The replicas and object stores that have a deleted copy.'),
});
export type DeletedSnapshot = z.infer<typeof DeletedSnapshotSchema>;
/** `GET /v1/backups/deleted`: the backups that can be undeleted, newest first. */
export const ListDeletedSnapshotsOutputSchema = z.object({ snapshots: z.array(DeletedSnapshotSchema) });
export const UndeleteSnapshotOutputSchema = z.object({
  restored: z.array(z.string()).describe('The locations whose copy is listed again.'),
  waiting: z.array(z.string()).describe('The locations that have not restored their copy yet.'),
});
/** The locations whose deleted copy was removed permanently. */
export const PurgeSnapshotOutputSchema = z.object({ purged: z.array(z.string()) });

/**
 * `POST /v1/backups/{name}/download` and `…/upload`: request a short-lived ticket to transfer the file without other
 * credentials.
 */
export const SnapshotTransferInputSchema = z.object({ name: SnapshotNameSchema });
export const SnapshotDownloadSchema = z.object({
  /** The path for downloading the file from this replica with `GET`. This path and `manifest` contain the ticket. */
  file: z.string(),
  manifest: z.string(),
  sizeBytes: z.number().int(),
  sha256: z.string(),
  expiresAt: z.string(),
});
export type SnapshotDownload = z.infer<typeof SnapshotDownloadSchema>;
/** `file` is the path to which the client sends the snapshot with `PUT`, as application/octet-stream. */
export const SnapshotUploadSchema = z.object({ file: z.string(), expiresAt: z.string() });
export type SnapshotUpload = z.infer<typeof SnapshotUploadSchema>;
export const ImportedSnapshotSchema = z.object({
  name: SnapshotNameSchema,
  sizeBytes: z.number().int(),
  sha256: z.string(),
  replica: z.string(),
});
export type ImportedSnapshot = z.infer<typeof ImportedSnapshotSchema>;
