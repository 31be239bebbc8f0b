import { readClusterKey, type StoredClusterKey, separateKeys } from './cluster-key';

/** The cluster keys that a host has: the one that everything new is sealed with, and those before it, which open what is older. */
export type ClusterKeyring = {
  readonly current: StoredClusterKey | null;
  readonly former: readonly StoredClusterKey[];
};

/** The one place that says which keys there are. Throws CLUSTER_KEY_INVALID naming the file. */
export const readClusterKeyring = async (file: string): Promise<ClusterKeyring> => {
  const current = await readClusterKey(file);
  return { current, former: current === null ? [] : separateKeys(current).slice(1) };
};
