/** Checks a user's request to delete a snapshot, and lists the affected copies. */

import { pluralize } from '../../text/format';
import { findNewestVerified } from './newest-verified';
import type { Snapshot } from './reports';

export type DeletionPlan = {
  /** The locations whose copy is deleted. */
  readonly from: readonly string[];
  /** The reason why the deletion requires `force`, or null if it does not. */
  readonly rejection: string | null;
};

/**
 * Plans the deletion of one replica's copy, or of all copies if `replica` is null. Deleting the last verified copy of
 * the newest verified snapshot requires `force`, so that it cannot happen by accident.
 */
export const planDeletion = (
  snapshots: readonly Snapshot[],
  request: { readonly name: string; readonly replica: string | null },
): DeletionPlan => {
  const from = [
    ...new Set(
      snapshots
        .filter(({ name }) => name === request.name)
        .flatMap(({ copies }) => copies.map(({ replica }) => replica)),
    ),
  ].filter((replica) => request.replica === null || replica === request.replica);
  const newest = findNewestVerified(snapshots);
  if (newest?.name !== request.name) return { from, rejection: null };
  const remaining = newest.copies.filter(
    ({ replica, verification, isReplicaRemoved }) =>
      isReplicaRemoved !== true && verification.state === 'verified' && !from.includes(replica),
  );
  return {
    from,
    rejection:
      remaining.length > 0
        ? null
        : `${request.name} is the latest verified backup, and this would delete its last verified copy`,
  };
};

/** Describes the deletion of all copies of a snapshot. `snapshots` are all snapshots of the cluster, newest first. */
export const describeDeletion = (snapshots: readonly Snapshot[], { name, copies }: Snapshot) => {
  const { from, rejection } = planDeletion(snapshots, { name, replica: null });
  const offline = copies.filter(({ isReachable, isReplicaRemoved }) => !isReachable && !isReplicaRemoved);
  const remaining = snapshots.filter(
    (other) => other.name !== name && other.state === 'verified' && other.isOfThisCluster,
  );
  const effects = [
    `The backup file and its manifest will be deleted from ${from.join(', ')}. You can undelete the backup during the recovery period, unless that period is set to 0.`,
    ...offline.map(({ replica }) => `${replica} is offline. Its copy will be deleted when it reconnects.`),
    ...(rejection === null ? [] : ['This is the latest verified backup.']),
    remaining[0] === undefined
      ? 'No verified backups will remain.'
      : `${pluralize(remaining.length, 'verified backup')} will remain. The latest is ${remaining[0].name}.`,
  ];
  return { effects, requiresForce: rejection !== null };
};
