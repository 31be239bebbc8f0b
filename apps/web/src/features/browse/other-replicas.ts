/** Finds another replica on which to browse a backup, if the replica that serves the dashboard has no usable copy. */

import type { Member } from '@quorate/core/cluster/member';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';

export type ReplicaLink = { readonly replica: string; readonly publicUrl: string };

/**
 * Returns the first member in `replicas` that is reachable and has a known URL, or null. `replicas` is untyped because
 * it can come from the data of an API error.
 */
export const findReachableReplica = (
  replicas: unknown,
  members: readonly Pick<Member, 'name' | 'publicUrl' | 'phase'>[],
): ReplicaLink | null => {
  if (!Array.isArray(replicas)) return null;
  for (const { name, publicUrl, phase } of members)
    if (publicUrl !== null && phase !== 'unreachable' && replicas.includes(name)) return { replica: name, publicUrl };
  return null;
};

/** Lists the reachable replicas, other than `servedBy`, whose copy has not failed verification. */
export const listReplicasWithOtherCopies = (
  snapshot: Pick<Snapshot, 'copies'> | undefined,
  servedBy: string,
): readonly string[] =>
  (snapshot?.copies ?? [])
    .filter(
      ({ replica, isReachable, verification }) =>
        replica !== servedBy && isReachable && verification.state !== 'failed',
    )
    .map(({ replica }) => replica);
