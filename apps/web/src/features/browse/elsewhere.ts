/** Where a snapshot can be looked into, when the replica that serves the page has no copy. Pure. */
import type { Snapshot } from '@quorate/core/api/backups';
import type { Member } from '@quorate/core/cluster/member';

export type OtherPlace = { readonly replica: string; readonly publicUrl: string };

/** Of the replicas that have one, the first that is in contact and whose address is known; null: there is none. */
export const placeToGo = (
  replicas: unknown,
  members: readonly Pick<Member, 'name' | 'publicUrl' | 'phase'>[],
): OtherPlace | null => {
  if (!Array.isArray(replicas)) return null;
  for (const { name, publicUrl, phase } of members)
    if (publicUrl !== null && phase !== 'unreachable' && replicas.includes(name)) return { replica: name, publicUrl };
  return null;
};

/** Replicas with a copy that is not known to be bad, besides the one that serves. */
export const otherCopies = (snapshot: Pick<Snapshot, 'copies'> | undefined, servedBy: string): readonly string[] =>
  (snapshot?.copies ?? [])
    .filter(
      ({ replica, isReachable, verification }) =>
        replica !== servedBy && isReachable && verification.state !== 'failed',
    )
    .map(({ replica }) => replica);
