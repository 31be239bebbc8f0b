/**
 * The recovery kit: the secrets of a cluster that no snapshot holds, in one file, sealed with a passphrase. With it and one snapshot a cluster that
 * was lost whole comes back under the same CA. This is its form, and when one is too old; sealing is the daemon's (`pki/recovery-kit.ts`).
 */
import { z } from 'zod';

const Base64 = z.string().regex(/^[A-Za-z0-9+/]+={0,2}$/);
const ClusterId = z.string().regex(/^[0-9a-f]{16}$/);

/** The largest that a kit is: it is some 10 KiB. */
export const KIT_LIMIT_BYTES = 1024 * 1024;

/** The file, as it lies in a safe. All but `sealed` can be read by anybody, and is authenticated together with it. */
export const RecoveryKitSchema = z.object({
  format: z.literal('quorate-recovery-kit'),
  v: z.literal(1),
  clusterId: ClusterId,
  caFingerprint: z.string(),
  generation: z.number().int().positive(),
  createdAt: z.string(),
  createdBy: z.string(),
  /** How the key is made from the passphrase. The bounds keep a file of somebody else from taking all memory. */
  kdf: z.object({
    name: z.literal('scrypt'),
    ln: z.number().int().min(14).max(20),
    r: z.number().int().min(1).max(16),
    p: z.number().int().min(1).max(4),
    salt: Base64.max(128),
  }),
  cipher: z.object({ name: z.literal('aes-256-gcm'), nonce: Base64.max(64) }),
  sealed: Base64,
});
export type RecoveryKit = z.infer<typeof RecoveryKitSchema>;

/** What is sealed in it. The files are held as they lie in `ca/` of a voter. */
export const RecoveryKitContentSchema = z.object({
  v: z.literal(1),
  clusterId: ClusterId,
  /** The newest when the kit was made: what comes back is later than it. */
  generation: z.number().int().positive(),
  clusterToken: z.string(),
  caCert: z.string(),
  caKey: z.string(),
  /** One line for each key, those of earlier times included. */
  clusterKey: z.string(),
  /** Fingerprints of the CAs before: snapshots of their time belong to the cluster as well. */
  formerCas: z.array(z.string()),
  /** Where the replicas were, for whoever has to find out. */
  replicas: z.array(
    z.object({
      name: z.string(),
      peerUrls: z.array(z.string()),
      replicaUrl: z.string().nullable(),
      publicUrl: z.string().nullable(),
    }),
  ),
});
export type RecoveryKitContent = z.infer<typeof RecoveryKitContentSchema>;

/** quorate-recovery-kit-4f0c0a6f1d7a9b52-20261121.json */
export const kitFileName = ({ clusterId, createdAt }: Pick<RecoveryKit, 'clusterId' | 'createdAt'>): string =>
  `quorate-recovery-kit-${clusterId}-${createdAt.slice(0, 10).replaceAll('-', '')}.json`;

/** What a kit opens: compared with what the cluster has now. */
export type KitKeys = { readonly caFingerprint: string; readonly clusterKeyId: string };

/** `never`: none was made. `older-ca`, `older-key`: it was made before the CA or the cluster key was changed, and opens nothing of later. */
export const KIT_PROBLEMS = ['never', 'older-ca', 'older-key'] as const;
export type KitProblem = (typeof KIT_PROBLEMS)[number];

/** What is wrong with the newest kit; null: nothing. `clusterKeyId` null: not known on this replica, then it is not compared. */
export const judgeKit = (
  last: KitKeys | null,
  now: { readonly caFingerprint: string; readonly clusterKeyId: string | null },
): KitProblem | null => {
  if (last === null) return 'never';
  if (last.caFingerprint !== now.caFingerprint) return 'older-ca';
  return now.clusterKeyId !== null && last.clusterKeyId !== now.clusterKeyId ? 'older-key' : null;
};
