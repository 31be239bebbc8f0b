/** Builds the content of the confirmation dialog for deleting a backup. */

import { planDeletion } from '@quorate/core/cluster-backups/snapshots/plan-deletion';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { formatList, formatPlural } from '../../lib/format';
import { listRemainingCopies } from './snapshot-labels';

export type DeletionDescription = {
  readonly consequences: readonly string[];
  /** The text that the user must type: "delete", or the full name for the latest verified backup. */
  readonly confirmationText: string;
  /** True for the latest verified backup, which the server deletes only if the request sets `force`. */
  readonly force: boolean;
};

/**
 * Describes the consequences of deleting a backup and the required confirmation.
 *
 * @param knownSnapshots - All loaded backups, newest first. `snapshot` is added if it is missing.
 */
export const describeDeletion = (snapshot: Snapshot, knownSnapshots: readonly Snapshot[]): DeletionDescription => {
  const all = knownSnapshots.some(({ name }) => name === snapshot.name)
    ? knownSnapshots
    : [snapshot, ...knownSnapshots];
  const { from, rejection } = planDeletion(all, { name: snapshot.name, replica: null });
  const remaining = all.filter(
    ({ name, state, isOfThisCluster }) => name !== snapshot.name && state === 'verified' && isOfThisCluster,
  );
  const offlineReplicas = listRemainingCopies(snapshot)
    .filter(({ isReachable }) => !isReachable)
    .map(({ replica }) => replica);
  const force = rejection !== null;
  return {
    consequences: [
      `The backup file and its manifest will be deleted from ${formatList(from)}. You can undelete the backup during the recovery period, unless that period is set to 0.`,
      ...(offlineReplicas.length === 0
        ? []
        : [
            `${formatList(offlineReplicas)} ${offlineReplicas.length === 1 ? 'is offline. Its copy will be deleted when it reconnects.' : 'are offline. Their copies will be deleted when they reconnect.'}`,
          ]),
      ...(force ? ['This is the latest verified backup.'] : []),
      remaining[0] === undefined
        ? 'No verified backups will remain.'
        : `${formatPlural(remaining.length, 'verified backup')} will remain. The latest is ${remaining[0].name}.`,
    ],
    confirmationText: force ? snapshot.name : 'delete',
    force,
  };
};
