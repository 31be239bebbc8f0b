/**
 * The result of restoring a snapshot into a temporary etcd and comparing it with its manifest. The result is stored in
 * the catalog and in a file next to the snapshot.
 */
import * as z from 'zod';

/**
 * The verification checks, and what a failure means:
 * - `decode`: an encoded file is modified or truncated, or needs an unavailable key. Plain files omit this check.
 * - `footer`: the file is truncated or modified.
 * - `sha256`: the file is intact, but is not the file that the manifest describes.
 * - `manifest`: the manifest cannot be read.
 * - `signature`: the manifest was modified, or was not written by this cluster.
 * - `restore`: etcd rejects the file.
 * - `revision`, `keys`: the data differs from the data at the time of the backup.
 * - `ca`: the CA record does not match the manifest.
 * - `records`: some records cannot be decoded.
 */
export const VERIFICATION_CHECKS = [
  'decode',
  'footer',
  'sha256',
  'manifest',
  'signature',
  'restore',
  'revision',
  'keys',
  'ca',
  'records',
] as const;
export const VerificationCheckSchema = z.enum(VERIFICATION_CHECKS);

// @stored backup/verification
export const VerificationSchema = z.object({
  v: z.literal(1),
  atMs: z.number(),
  /** The replica that ran the verification. */
  by: z.string(),
  /** The checks in the order in which they ran. Checks after a failed check may be missing. */
  checks: z.array(
    z.object({ check: VerificationCheckSchema, outcome: z.enum(['passed', 'failed', 'skipped']), detail: z.string() }),
  ),
  /** What the restored data contains, or null if the verification stopped before reading it. */
  found: z
    .object({
      revision: z.string(),
      keys: z.record(z.string(), z.number().int().nonnegative()),
      /** Finer-grained record counts for the backup browser. Stored only in the result file, not in the catalog. */
      kinds: z.record(z.string(), z.number().int().nonnegative()).optional(),
      caFingerprint: z.string().nullable(),
      dbSizeBytes: z.number(),
    })
    .nullable(),
  /**
   * The measured recovery time: `etcdutl snapshot restore` plus the time until etcd responded. Null if the verification
   * stopped earlier.
   */
  restoreMs: z.number().nonnegative().nullable(),
});
export type Verification = z.output<typeof VerificationSchema>;

/** Returns whether the data was restored and no check failed. */
export const isVerified = ({ checks, found }: Verification): boolean =>
  found !== null && checks.every(({ outcome }) => outcome !== 'failed');

/** Removes the `kinds` counts. The catalog omits them to stay small, because it is often read in full. */
export const withoutKinds = (verification: Verification): Verification => {
  if (verification.found === null) return verification;
  const { kinds: _, ...found } = verification.found;
  return { ...verification, found };
};
