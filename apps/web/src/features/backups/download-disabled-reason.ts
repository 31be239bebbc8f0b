import { isOffSite } from '@quorate/core/cluster-backups/snapshots/off-site-location';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';

/**
 * Returns the reason why a backup cannot be downloaded now, or null if it can. One reachable copy is enough, because
 * any replica can proxy the file from another replica.
 */
export const getDownloadDisabledReason = ({ copies }: Pick<Snapshot, 'copies'>): string | null => {
  const onReplicas = copies.filter(({ replica }) => !isOffSite(replica));
  if (onReplicas.length === 0) return 'This backup is stored only in the object store. Fetch it to a host first.';
  return onReplicas.some(({ isReachable }) => isReachable)
    ? null
    : 'All hosts that have a copy of this backup are offline.';
};
