import type { Snapshot } from '@quorate/core/api/backups';
import { isOffSite } from '@quorate/core/backup/off-site-place';

/** Why the file of a snapshot cannot be had now; null when it can. Every replica hands on what lies on another. Pure. */
export const downloadRefusal = ({ copies }: Pick<Snapshot, 'copies'>): string | null => {
  const onReplicas = copies.filter(({ replica }) => !isOffSite(replica));
  if (onReplicas.length === 0)
    return 'This backup is stored only in the object store. Run "quorate backup fetch" to copy it to a replica first.';
  return onReplicas.some(({ isReachable }) => isReachable)
    ? null
    : 'All replicas that have a copy of this backup are offline.';
};
