/** What came of restoring a snapshot in a throwaway etcd and comparing it with its manifest. Kept in the catalogue and beside the file. */
import { z } from 'zod';

/**
 * `decode`: it is compressed or encrypted and cannot be read back: changed, truncated, or under a key that is not here. Others have no such check.
 * `footer`: the file is truncated or a byte of it has changed. `sha256`: it is whole, and not the file that was taken. `restore`: etcd refuses it.
 * `keys`, `revision`: fewer or other records than when it was taken. `ca`: its CA row is not that of the manifest. `records`: some cannot be read.
 * `signature`: the manifest was not written by this cluster, or was changed. `manifest`: there is none that can be read.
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

export const VerificationSchema = z.object({
  v: z.literal(1),
  atMs: z.number(),
  /** The replica that did it. */
  by: z.string(),
  /** In the order they were made; what follows a check that failed may be missing. */
  checks: z.array(
    z.object({ check: VerificationCheckSchema, outcome: z.enum(['passed', 'failed', 'skipped']), detail: z.string() }),
  ),
  /** Found in the restored data; null when it did not come that far. */
  found: z
    .object({
      revision: z.string(),
      keys: z.record(z.string(), z.number().int().nonnegative()),
      /** The same more finely, as it is browsed; beside the file alone. */
      kinds: z.record(z.string(), z.number().int().nonnegative()).optional(),
      caFingerprint: z.string().nullable(),
      dbSizeBytes: z.number(),
    })
    .nullable(),
  /** How long `etcdutl snapshot restore` and the start of etcd took until it answered: the measured time to recover. Null when it did not come that far. */
  restoreMs: z.number().nonnegative().nullable(),
});
export type Verification = z.output<typeof VerificationSchema>;

/** One failed check is enough. */
export const isVerified = ({ checks, found }: Verification): boolean =>
  found !== null && checks.every(({ outcome }) => outcome !== 'failed');

/** As the catalogue has it, which is read whole again and again. */
export const withoutKinds = (verification: Verification): Verification => {
  if (verification.found === null) return verification;
  const { kinds: _, ...found } = verification.found;
  return { ...verification, found };
};
