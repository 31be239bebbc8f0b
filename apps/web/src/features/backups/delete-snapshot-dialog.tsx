'use client';

import type { Snapshot } from '@quorate/core/api/backups';
import { useQueryClient } from '@tanstack/react-query';
import { Trash2 } from 'lucide-react';
import { useState } from 'react';
import { useNow } from '../../components/clock';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { useApi, useTRPC } from '../../lib/api-context';
import { formatList } from '../../lib/format';
import { useChange } from '../../lib/use-change';
import { readBackupsAgain } from './backup-queries';
import { describeDeletion } from './describe-deletion';

type DeleteSnapshotDialogProps = {
  readonly snapshot: Snapshot;
  readonly others: readonly Snapshot[];
  readonly refusal: string | null;
  readonly onClose: () => void;
  readonly onDone: (news: string) => void;
};

/** Asks before a snapshot goes, and says what would be left to restore. */
export const DeleteSnapshotDialog = ({ snapshot, others, refusal, onClose, onDone }: DeleteSnapshotDialogProps) => {
  const { backups } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const nowMs = useNow();
  // As it was when the dialog opened: the word to be typed must not change under the hand.
  const [plan] = useState(() => describeDeletion(snapshot, others, nowMs));
  const change = useChange({
    run: (input: { readonly name: string; readonly force: boolean }, once) => backups.remove.mutate(input, once),
    onSuccess: () => readBackupsAgain(queryClient, trpc),
  });
  const tell = (waiting: readonly string[]): string =>
    waiting.length === 0
      ? `${snapshot.name} was deleted.`
      : `${snapshot.name} was deleted. The copies on offline replicas (${formatList(waiting)}) will be deleted when those replicas reconnect.`;
  return (
    <ConfirmDialog
      title="Delete this backup?"
      name={plan.word}
      verb="Delete"
      icon={Trash2}
      refusal={refusal}
      busy={change.isPending}
      failure={change.failure}
      what="Failed to delete the backup"
      onConfirm={() =>
        change.mutate({ name: snapshot.name, force: plan.force }, { onSuccess: ({ waiting }) => onDone(tell(waiting)) })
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
