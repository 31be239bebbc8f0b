import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { Trash2 } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Consequences } from '../../components/consequences';
import { formatList } from '../../lib/format';
import { backupFilters } from './backup-queries';
import { describeDeletion } from './describe-deletion';

type DeleteSnapshotDialogProps = {
  readonly snapshot: Snapshot;
  readonly allSnapshots: readonly Snapshot[];
  readonly disabledReason: string | null;
  readonly onClose: () => void;
  readonly onDone: (message: string) => void;
};

/** Asks for confirmation before a backup is deleted, and shows which backups would remain. */
export const DeleteSnapshotDialog = ({
  snapshot,
  allSnapshots,
  disabledReason,
  onClose,
  onDone,
}: DeleteSnapshotDialogProps) => {
  // The plan is computed only when the dialog opens, so that the confirmation text cannot change while the user types
  // it.
  const [plan] = useState(() => describeDeletion(snapshot, allSnapshots));
  const formatSuccessMessage = (offlineReplicas: readonly string[]): string =>
    offlineReplicas.length === 0
      ? `${snapshot.name} was deleted.`
      : `${snapshot.name} was deleted. The copies on offline hosts (${formatList(offlineReplicas)}) will be deleted when those hosts reconnect.`;
  return (
    <ConfirmDialog
      title="Delete this backup?"
      name={plan.confirmationText}
      verb="Delete"
      icon={Trash2}
      disabledReason={disabledReason}
      request={(api) => api.backups.remove.mutate}
      input={{ name: snapshot.name, force: plan.force }}
      refresh={backupFilters}
      errorTitle="Failed to delete the backup"
      onDone={({ waiting }) => onDone(formatSuccessMessage(waiting))}
      onClose={onClose}
    >
      <p className="font-mono text-xs wrap-anywhere">{snapshot.name}</p>
      <Consequences lines={plan.consequences} />
    </ConfirmDialog>
  );
};
