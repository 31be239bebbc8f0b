/**
 * Envelope encryption for snapshots. Each file is encrypted with its own random 32-byte key, which is stored in the
 * file, wrapped with the cluster key. The cluster key therefore encrypts only a few bytes per file, and a file key
 * gives access to only that file.
 */
import { randomBytes } from 'node:crypto';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { ClusterKeyring } from './cluster-keyring';
import type { ClusterKey } from './secret-cipher';

/** The key of one file. `wrapped` is its encrypted form, and `keyId` identifies the cluster key that wrapped it. */
export type FileKey = { readonly keyId: string; readonly fileKey: Buffer; readonly wrapped: string };
/** The key information that is stored in a file's header. */
type WrappedKey = Omit<FileKey, 'fileKey'>;
export type SnapshotKeys = {
  /**
   * Unwraps a file key.
   *
   * @throws AppError `CLUSTER_KEY_MISSING` if this host has no cluster key, `SNAPSHOT_KEY_UNKNOWN` if it has only other
   *   keys, or `SNAPSHOT_CORRUPT` if the wrapped key was modified.
   */
  readonly open: (wrapped: WrappedKey) => Promise<Buffer>;
};

const CONTEXT = 'snapshot file';
const KEY_BYTES = 32;

/** Generates a key for one file and wraps it with the cluster key. */
export const createFileKey = ({ keyId, cipher }: Pick<ClusterKey, 'keyId' | 'cipher'>): FileKey => {
  const fileKey = randomBytes(KEY_BYTES);
  return { keyId, fileKey, wrapped: cipher.encrypt(fileKey, CONTEXT) };
};

/**
 * Creates the unwrapper for file keys. `readKeyring` is called each time, because the cluster key can arrive later or
 * be rotated.
 */
export const createSnapshotKeys = (readKeyring: () => Promise<ClusterKeyring>): SnapshotKeys => ({
  open: async ({ keyId, wrapped }) => {
    const { current, former } = await readKeyring();
    const keys = [...(current === null ? [] : [current]), ...former].map(({ key }) => key);
    if (keys.length === 0)
      throw new AppError('CLUSTER_KEY_MISSING', {
        message: `the backup is encrypted with cluster key ${keyId}, but this host has no cluster key`,
        data: { keyId },
      });
    const clusterKey = keys.find((key) => key.keyId === keyId);
    if (clusterKey === undefined)
      throw new AppError('SNAPSHOT_KEY_UNKNOWN', {
        message: `the backup is encrypted with cluster key ${keyId}, which this cluster does not have (available keys: ${keys.map((key) => key.keyId).join(', ')})`,
        data: { keyId, here: keys.map((key) => key.keyId) },
      });
    return unwrapFileKey(clusterKey, wrapped);
  },
});

const unwrapFileKey = ({ cipher }: ClusterKey, wrapped: string): Buffer => {
  try {
    const fileKey = cipher.decrypt(wrapped, CONTEXT);
    if (fileKey.length === KEY_BYTES) return fileKey;
  } catch (cause) {
    if (!isAppError(cause, 'DECRYPTION_FAILED')) throw cause;
  }
  throw new AppError('SNAPSHOT_CORRUPT', {
    message: 'the header of the encrypted file was modified, so the file key cannot be decrypted',
  });
};
