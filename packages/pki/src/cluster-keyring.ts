import { readClusterKey, type StoredClusterKey, splitKeys } from './cluster-key';

/**
 * The cluster keys of a host. `current` encrypts all new data and is null if the host has no key yet. The `former` keys
 * only decrypt older data.
 */
export type ClusterKeyring = {
  readonly current: StoredClusterKey | null;
  readonly former: readonly StoredClusterKey[];
};

/**
 * Reads all cluster keys from the key file.
 *
 * @throws AppError `CLUSTER_KEY_INVALID` if the file is corrupt.
 */
export const readClusterKeyring = async (file: string): Promise<ClusterKeyring> => {
  const current = await readClusterKey(file);
  return { current, former: current === null ? [] : splitKeys(current).slice(1) };
};
