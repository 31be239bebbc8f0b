/**
 * The file format of the recovery kit, and the check for whether a kit is outdated. The daemon encrypts and decrypts
 * kits.
 *
 * A kit holds the cluster secrets that snapshots do not contain, encrypted with a passphrase. With a kit and a
 * snapshot, a cluster that was completely lost can be rebuilt under the same CA.
 */
import { z } from 'zod';

const Base64 = z.string().regex(/^[A-Za-z0-9+/]+={0,2}$/);
const ClusterId = z.string().regex(/^[0-9a-f]{16}$/);

/** The size limit for a kit file. A typical kit is about 10 KiB. */
export const KIT_LIMIT_BYTES = 1024 * 1024;

/**
 * The kit file. `sealed` is the encrypted content. The other fields are plaintext, and are authenticated together with
 * it.
 */
export const RecoveryKitSchema = z.object({
  format: z.literal('quorate-recovery-kit'),
  v: z.literal(1),
  clusterId: ClusterId,
  caFingerprint: z.string(),
  generation: z.number().int().positive(),
  createdAt: z.string(),
  createdBy: z.string(),
  /**
   * The parameters for deriving the key from the passphrase. The limits keep an untrusted file from exhausting memory.
   */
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

/** The decrypted content of a kit. Certificates and keys have the same format as in a voter's `ca/` directory. */
export const RecoveryKitContentSchema = z.object({
  v: z.literal(1),
  clusterId: ClusterId,
  /** The generation when the kit was created. A rebuilt cluster gets a higher one. */
  generation: z.number().int().positive(),
  clusterToken: z.string(),
  caCert: z.string(),
  caKey: z.string(),
  /** The cluster keys, one per line, including previous keys. */
  clusterKey: z.string(),
  /** The fingerprints of previous CAs. Snapshots taken under those CAs also belong to this cluster. */
  formerCas: z.array(z.string()),
  /** The replicas' addresses, as a reference for the administrator. */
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

/** Returns the default file name, such as quorate-recovery-kit-4f0c0a6f1d7a9b52-20261121.json. */
export const kitFileName = ({ clusterId, createdAt }: Pick<RecoveryKit, 'clusterId' | 'createdAt'>): string =>
  `quorate-recovery-kit-${clusterId}-${createdAt.slice(0, 10).replaceAll('-', '')}.json`;

/** Identifies the CA and the cluster key that a kit contains. */
export type KitKeys = { readonly caFingerprint: string; readonly clusterKeyId: string };

/**
 * `never`: no kit was created. `older-ca` and `older-key`: the kit predates a rotation of the CA or the cluster key,
 * and cannot be used for newer backups.
 */
export const KIT_PROBLEMS = ['never', 'older-ca', 'older-key'] as const;
export type KitProblem = (typeof KIT_PROBLEMS)[number];

/**
 * Compares the latest kit with the cluster's current keys, and returns the problem or null. The cluster key is not
 * compared if this replica does not know it (`clusterKeyId` is null).
 */
export const findKitProblem = (
  latestKit: KitKeys | null,
  current: { readonly caFingerprint: string; readonly clusterKeyId: string | null },
): KitProblem | null => {
  if (latestKit === null) return 'never';
  if (latestKit.caFingerprint !== current.caFingerprint) return 'older-ca';
  return current.clusterKeyId !== null && latestKit.clusterKeyId !== current.clusterKeyId ? 'older-key' : null;
};
