/**
 * Derives the age identity that encrypts cluster backups from the cluster key. The identity gives access to the
 * backups, but not to the cluster key or to the encrypted secrets inside a backup.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { toAgeIdentity } from '@quorate/kit/age';
import type { ClusterKeyring } from './cluster-keyring';
import type { ClusterKey } from './secret-cipher';

/** The age identity of the cluster key `keyId`. */
export type SnapshotKey = { readonly keyId: string; readonly identity: string };
export type SnapshotKeys = {
  /**
   * Returns the age identity of a current or former cluster key.
   *
   * @throws AppError `CLUSTER_KEY_MISSING` if this host has no cluster key, or `SNAPSHOT_KEY_UNKNOWN` if it has only
   *   other keys.
   */
  readonly getIdentity: (keyId: string) => Promise<string>;
};

/** Derives the key that encrypts and decrypts the backups of a cluster key. */
export const deriveSnapshotKey = ({ keyId, deriveKey }: Pick<ClusterKey, 'keyId' | 'deriveKey'>): SnapshotKey => ({
  keyId,
  identity: toAgeIdentity(deriveKey('cluster backup age identity')),
});

/**
 * Creates the lookup for backup keys. `readKeyring` is called each time, because the cluster key can arrive later or
 * be rotated.
 */
export const createSnapshotKeys = (readKeyring: () => Promise<ClusterKeyring>): SnapshotKeys => ({
  getIdentity: async (keyId) => {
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
    return deriveSnapshotKey(clusterKey).identity;
  },
});
