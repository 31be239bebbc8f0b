import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { useQuery } from '@tanstack/react-query';
import { Trash2 } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Consequences } from '../../components/consequences';
import { ReadFailure } from '../../components/failure-notice';
import { useTRPC } from '../../lib/api-context';
import { formatList } from '../../lib/format';
import { backupFilters } from './backup-queries';

type DeleteSnapshotDialogProps = {
  readonly snapshot: Snapshot;
  readonly disabledReason: string | null;
  readonly onClose: () => void;
  readonly onDone: (message: string) => void;
};

/** Asks for confirmation before a backup is deleted, and shows which backups would remain. */
export const DeleteSnapshotDialog = ({ snapshot, disabledReason, onClose, onDone }: DeleteSnapshotDialogProps) => {
  // The plan is not followed, so that the confirmation text cannot change while the user types it.
  const options = { staleTime: Number.POSITIVE_INFINITY, gcTime: 0, retry: false };
  const {
    data: plan,
    error,
    isLoading,
  } = useQuery(useTRPC().backups.planRemoval.queryOptions({ name: snapshot.name }, options));
  const formatSuccessMessage = (offlineReplicas: readonly string[]): string =>
    offlineReplicas.length === 0
      ? `${snapshot.name} was deleted.`
      : `${snapshot.name} was deleted. The copies on offline hosts (${formatList(offlineReplicas)}) will be deleted when those hosts reconnect.`;
  return (
    <ConfirmDialog
      title="Delete this backup?"
      name={plan?.requiresForce ? snapshot.name : 'delete'}
      verb="Delete"
      icon={Trash2}
      disabledReason={disabledReason ?? (isLoading ? 'The preview is loading.' : null)}
      request={(api) => api.backups.remove.mutate}
      input={{ name: snapshot.name, force: plan?.requiresForce ?? false }}
      refresh={backupFilters}
      errorTitle="Failed to delete the backup"
      onDone={({ waiting }) => onDone(formatSuccessMessage(waiting))}
      onClose={onClose}
    >
      <p className="font-mono text-xs wrap-anywhere">{snapshot.name}</p>
      <ReadFailure error={error} subject="The preview" />
      {plan && <Consequences lines={plan.effects} />}
    </ConfirmDialog>
  );
};
