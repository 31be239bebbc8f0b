/** What a deletion of a snapshot would take away, and whether it may. */
import type { Snapshot } from '../api/backups';
import { newestVerified } from './newest-verified';

export type DeletionPlan = {
  /** The replicas whose copy goes. */
  readonly from: readonly string[];
  /** Why it needs `force`; null: it does not. */
  readonly refusal: string | null;
};

/** `replica` null: all copies. The last proven way back must not be lost by a slip. */
export const planDeletion = (
  snapshots: readonly Snapshot[],
  wish: { readonly name: string; readonly replica: string | null; readonly nowMs: number },
): DeletionPlan => {
  const from = [
    ...new Set(
      snapshots.filter(({ name }) => name === wish.name).flatMap(({ copies }) => copies.map(({ replica }) => replica)),
    ),
  ].filter((replica) => wish.replica === null || replica === wish.replica);
  const newest = newestVerified(snapshots, wish.nowMs);
  if (newest?.name !== wish.name) return { from, refusal: null };
  const left = newest.copies.filter(
    ({ replica, verification, isReplicaRemoved }) =>
      isReplicaRemoved !== true && verification.state === 'verified' && !from.includes(replica),
  );
  return {
    from,
    refusal:
      left.length > 0
        ? null
        : `${wish.name} is the latest verified backup, and this would delete its last verified copy`,
  };
};
