'use client';

import type { Snapshot } from '@quorate/core/backup/reports';
import { useQueryClient } from '@tanstack/react-query';
import { Trash2 } from 'lucide-react';
import { useState } from 'react';
import { useNow } from '../../components/clock';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { useApi, useTRPC } from '../../lib/api-context';
import { formatList } from '../../lib/format';
import { useApiMutation } from '../../lib/use-api-mutation';
import { invalidateBackups } from './backup-queries';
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
  const { backups } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const nowMs = useNow();
  // The plan is computed only when the dialog opens, so that the confirmation text cannot change while the user types
  // it.
  const [plan] = useState(() => describeDeletion(snapshot, allSnapshots, nowMs));
  const mutation = useApiMutation({
    run: (input: { readonly name: string; readonly force: boolean }, idempotency) =>
      backups.remove.mutate(input, idempotency),
    onSuccess: () => invalidateBackups(queryClient, trpc),
  });
  const formatSuccessMessage = (offlineReplicas: readonly string[]): string =>
    offlineReplicas.length === 0
      ? `${snapshot.name} was deleted.`
      : `${snapshot.name} was deleted. The copies on offline replicas (${formatList(offlineReplicas)}) will be deleted when those replicas reconnect.`;
  return (
    <ConfirmDialog
      title="Delete this backup?"
      name={plan.confirmationText}
      verb="Delete"
      icon={Trash2}
      disabledReason={disabledReason}
      busy={mutation.isPending}
      failure={mutation.failure}
      errorTitle="Failed to delete the backup"
      onConfirm={() =>
        mutation.mutate(
          { name: snapshot.name, force: plan.force },
          { onSuccess: ({ waiting: offlineReplicas }) => onDone(formatSuccessMessage(offlineReplicas)) },
        )
      }
      onClose={onClose}
    >
      <p className="font-mono text-xs wrap-anywhere">{snapshot.name}</p>
      <ul aria-label="Consequences" className="flex list-disc flex-col gap-1 pl-5">
        {plan.consequences.map((consequence) => (
          <li key={consequence}>{consequence}</li>
        ))}
      </ul>
    </ConfirmDialog>
  );
};
