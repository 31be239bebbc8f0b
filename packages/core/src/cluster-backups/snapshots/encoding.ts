/** Describes how a snapshot file is stored: exactly as etcd wrote it, compressed, encrypted, or both. */
import * as z from 'zod';
import { SNAPSHOT_COMPRESSIONS, SNAPSHOT_ENCRYPTIONS } from '../../config/backup-schema';

const encodingFields = {
  compression: z.enum(SNAPSHOT_COMPRESSIONS),
  encryption: z.enum(SNAPSHOT_ENCRYPTIONS),
};
/** The compression and encryption that the configuration requests. */
export type EncodingOptions = z.output<z.ZodObject<typeof encodingFields>>;

/** Describes a compressed or encrypted file. The manifest's own size and SHA-256 refer to the encoded file. */
export const SnapshotEncodingSchema = z.object({
  ...encodingFields,
  /** The ID of the cluster key that decrypts the file, or null if the file is not encrypted. */
  keyId: z
    .string()
    .regex(/^[0-9a-f]{16}$/)
    .nullable(),
  /** This size and the following hash refer to the decoded etcd snapshot, including its checksum footer. */
  plainSizeBytes: z.number().int().nonnegative(),
  plainSha256: z.string().regex(/^[0-9a-f]{64}$/),
});
export type SnapshotEncoding = z.output<typeof SnapshotEncodingSchema>;
