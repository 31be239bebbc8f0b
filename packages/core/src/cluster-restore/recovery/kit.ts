/**
 * The file format of the recovery kit, and the check for whether a kit is outdated. The daemon encrypts and decrypts
 * kits.
 *
 * A kit holds the cluster secrets that snapshots do not contain, encrypted with a passphrase. With a kit and a
 * snapshot, a cluster that was completely lost can be rebuilt under the same CA.
 */
import * as z from 'zod';

const ClusterId = z.string().regex(/^[0-9a-f]{16}$/);

/** The size limit for a kit file. A typical kit is about 10 KiB. */
export const KIT_LIMIT_BYTES = 1024 * 1024;

const KitSummarySchema = z.object({
  clusterId: ClusterId,
  caFingerprint: z.string(),
  /** The generation when the kit was created. A rebuilt cluster gets a higher one. */
  generation: z.number().int().positive(),
  createdAt: z.string(),
  createdBy: z.string(),
});

/** A new kit as the API returns it. Only `text` is saved. */
export const RecoveryKitSchema = KitSummarySchema.extend({
  text: z.string().describe('Content of the kit file, in the ASCII-armored age format.'),
});
export type RecoveryKit = z.infer<typeof RecoveryKitSchema>;

/** How to connect to the replicated storage. `key` is the cephx key of `user`, who may access only `cephPool`. */
const KitStorageSchema = z.object({
  fsid: z.string(),
  storagePool: z.string(),
  cephPool: z.string(),
  monitors: z.array(z.string()),
  user: z.string(),
  key: z.string(),
});
export type KitStorage = z.infer<typeof KitStorageSchema>;

/** The decrypted content of a kit. Certificates and keys have the same format as in a voter's `ca/` directory. */
// @stored recovery-kit
export const RecoveryKitContentSchema = KitSummarySchema.extend({
  v: z.literal(1),
  clusterToken: z.string(),
  caCert: z.string(),
  caKey: z.string(),
  /** The cluster keys, one per line, including previous keys. */
  clusterKey: z.string(),
  /** The age identities of the cluster keys, with which the stock `age` program decrypts cluster backups. */
  backupIdentities: z.array(z.string()),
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
  /** Absent if the cluster has no replicated storage. */
  storage: KitStorageSchema.optional(),
});
export type RecoveryKitContent = z.infer<typeof RecoveryKitContentSchema>;

/** Returns the default file name, such as quorate-recovery-kit-4f0c0a6f1d7a9b52-20261121.age. */
export const kitFileName = ({ clusterId, createdAt }: Pick<RecoveryKit, 'clusterId' | 'createdAt'>): string =>
  `quorate-recovery-kit-${clusterId}-${createdAt.slice(0, 10).replaceAll('-', '')}.age`;

/** Identifies the CA, the cluster key and the Ceph cluster whose keys a kit contains. */
export type KitKeys = {
  readonly caFingerprint: string;
  readonly clusterKeyId: string;
  readonly storageFsid?: string | undefined;
  readonly storageUser?: string | undefined;
};

/**
 * `never`: no kit was created. `older-ca` and `older-key`: the kit predates a rotation of the CA or the cluster key,
 * and cannot be used for newer backups. `older-storage`: the kit predates the replicated storage or its key.
 */
export const KIT_PROBLEMS = ['never', 'older-ca', 'older-key', 'older-storage'] as const;
export type KitProblem = (typeof KIT_PROBLEMS)[number];

/**
 * Compares the latest kit with the cluster's current keys, and returns the problem or null. The cluster key is not
 * compared if this replica does not know it (`clusterKeyId` is null).
 */
export const findKitProblem = (
  latestKit: KitKeys | null,
  current: Omit<KitKeys, 'clusterKeyId'> & { readonly clusterKeyId: string | null },
): KitProblem | null => {
  if (latestKit === null) return 'never';
  if (latestKit.caFingerprint !== current.caFingerprint) return 'older-ca';
  if (current.clusterKeyId !== null && latestKit.clusterKeyId !== current.clusterKeyId) return 'older-key';
  if (current.storageFsid === undefined) return null;
  const hasUser = latestKit.storageUser === current.storageUser;
  return latestKit.storageFsid === current.storageFsid && hasUser ? null : 'older-storage';
};
