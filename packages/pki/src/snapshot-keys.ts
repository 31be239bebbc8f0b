/**
 * Keys of encrypted snapshots: each file has one of its own, 32 random bytes that stand in the file, sealed with the cluster key. So the cluster key is
 * used for some bytes of each file alone, and whoever is given the key of one file can open that one only.
 */
import { randomBytes } from 'node:crypto';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { ClusterKeyring } from './cluster-keyring';
import type { ClusterKey } from './seal';

/** A key of one file, and how it stands in that file. */
export type FileKey = { readonly keyId: string; readonly fileKey: Buffer; readonly wrapped: string };
/** Which cluster key opens a file, and its own key as it stands in it. */
type WrappedKey = Omit<FileKey, 'fileKey'>;
export type SnapshotKeys = {
  /** Throws CLUSTER_KEY_MISSING where there is no cluster key yet, SNAPSHOT_KEY_UNKNOWN where there are others, SNAPSHOT_CORRUPT when it was changed. */
  readonly open: (wrapped: WrappedKey) => Promise<Buffer>;
};

const CONTEXT = 'snapshot file';
const KEY_BYTES = 32;

/** A new key for one file. */
export const createFileKey = ({ keyId, sealer }: Pick<ClusterKey, 'keyId' | 'sealer'>): FileKey => {
  const fileKey = randomBytes(KEY_BYTES);
  return { keyId, fileKey, wrapped: sealer.seal(fileKey, CONTEXT) };
};

/** `ring` is asked each time: a key may come later, or be followed by another. */
export const createSnapshotKeys = (ring: () => Promise<ClusterKeyring>): SnapshotKeys => ({
  open: async ({ keyId, wrapped }) => {
    const { current, former } = await ring();
    const keys = [...(current === null ? [] : [current]), ...former].map(({ key }) => key);
    if (keys.length === 0)
      throw new AppError('CLUSTER_KEY_MISSING', {
        message: `the backup is encrypted with cluster key ${keyId}, but this host has no cluster key`,
        data: { keyId },
      });
    const found = keys.find((key) => key.keyId === keyId);
    if (found === undefined)
      throw new AppError('SNAPSHOT_KEY_UNKNOWN', {
        message: `the backup is encrypted with cluster key ${keyId}, which this cluster does not have (available keys: ${keys.map((key) => key.keyId).join(', ')})`,
        data: { keyId, here: keys.map((key) => key.keyId) },
      });
    return unseal(found, wrapped);
  },
});

const unseal = ({ sealer }: ClusterKey, wrapped: string): Buffer => {
  try {
    const fileKey = sealer.open(wrapped, CONTEXT);
    if (fileKey.length === KEY_BYTES) return fileKey;
  } catch (cause) {
    if (!isAppError(cause, 'DECRYPTION_FAILED')) throw cause;
  }
  throw new AppError('SNAPSHOT_CORRUPT', {
    message: 'the header of the encrypted file was modified, so the file key cannot be decrypted',
  });
};
