/**
 * The manifest describes a snapshot at the time of its creation. It is stored next to the snapshot as `<name>.json` and
 * signed with a key derived from the cluster key. A snapshot can still be restored without its manifest.
 */
import * as z from 'zod';
import { SnapshotEncodingSchema } from './encoding';

const Uint64Schema = z.string().regex(/^[0-9]{1,20}$/);

/** The reasons for which a snapshot exists. A `safety` snapshot is created before a restore or an upgrade. */
export const SNAPSHOT_ORIGINS = ['scheduled', 'on-demand', 'safety', 'imported'] as const;
export const SnapshotOriginSchema = z.enum(SNAPSHOT_ORIGINS);

// @stored backup/manifest
export const ManifestSchema = z.object({
  v: z.literal(1),
  name: z.string(),
  takenAtMs: z.number(),
  origin: SnapshotOriginSchema,
  /** The size of the stored file, including the checksum footer. */
  sizeBytes: z.number().int().nonnegative(),
  /** The hex SHA-256 of the stored file, including the footer. The footer is the SHA-256 of the bytes before it. */
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  /** Present if the file is compressed or encrypted. Absent if the file is stored exactly as etcd wrote it. */
  encoding: SnapshotEncodingSchema.optional(),
  /** Present in a bucket if the upload encrypted the file. It has the fields that differ on the replicas. */
  source: z
    .object({
      sizeBytes: z.number().int().nonnegative(),
      sha256: z.string(),
      encoding: SnapshotEncodingSchema.optional(),
      signature: z.string().nullable(),
    })
    .optional(),
  /** A lower bound for the snapshot's revision: the member's revision when the stream started. Null if imported. */
  revision: Uint64Schema.nullable(),
  /** Replaces `revision` in the order of backups if the revision has not risen, as after a rollback of all disks. */
  sequence: Uint64Schema.optional(),
  /**
   * Record counts by the first key segment below the root (`jobs`, `access`, `events`, …). Keys that do not belong to
   * Quorate count as `other`. Null if the records have not been counted.
   */
  keys: z.record(z.string(), z.number().int().nonnegative()).nullable(),
  /** The origin of the snapshot, or null for a snapshot that was imported from another cluster. */
  cluster: z
    .object({
      /** The cluster ID, in hex. */
      clusterId: z.string(),
      generation: z.number().int().nonnegative(),
      caFingerprint: z.string(),
      replica: z.string(),
      memberId: z.string(),
    })
    .nullable(),
  versions: z.object({ quorate: z.string(), etcd: z.string() }),
  /** The time from the start of the snapshot until the file received its final name. */
  durationMs: z.number().nonnegative(),
  /** The hex HMAC-SHA-256 of `signedText(manifest)`, or null if the cluster key was unavailable. */
  signature: z
    .string()
    .regex(/^[0-9a-f]{64}$/)
    .nullable(),
});
export type Manifest = z.output<typeof ManifestSchema>;

/** Returns the text that the signature covers: the manifest without its signature, as JSON with sorted keys. */
export const signedText = ({ signature: _signature, ...manifest }: Manifest): string => sortedJson(manifest);

const sortedJson = (value: unknown): string =>
  JSON.stringify(value, (_key, field: unknown) =>
    typeof field === 'object' && field !== null && !Array.isArray(field)
      ? Object.fromEntries(Object.entries(field).toSorted(([a], [b]) => (a < b ? -1 : 1)))
      : field,
  );
