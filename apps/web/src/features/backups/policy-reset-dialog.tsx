'use client';

import { useQuery, useQueryClient } from '@tanstack/react-query';
import { FileText } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { useFrame } from '../../components/frame';
import { useApi, useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { useChange } from '../../lib/use-change';
import { PolicyConsequence } from './policy-consequence';
import { backupPolicyQuery, policyPreviewQuery, readPolicyAgain } from './policy-queries';

type PolicyResetDialogProps = { readonly onClose: () => void; readonly onDone: (news: string) => void };

/** Asks before the policy of the cluster is removed, and says what the files would do. */
export const PolicyResetDialog = ({ onClose, onDone }: PolicyResetDialogProps) => {
  const api = useApi();
  const { refusalFor } = useFrame();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const preview = useQuery(policyPreviewQuery(trpc, api, null));
  // One that cannot be read can be removed all the same.
  const etag = useQuery(backupPolicyQuery(trpc)).data?.policy.etag;
  const change = useChange({
    run: (input: { readonly ifMatch?: string }, once) => api.backups.policy.reset.mutate(input, once),
    onSettled: () => readPolicyAgain(queryClient, trpc),
  });
  return (
    <ConfirmDialog
      title="Reset the backup policy?"
      name={(preview.data?.removed.length ?? 0) > 0 ? 'delete' : null}
      verb="Reset policy"
      icon={FileText}
      look={(preview.data?.removed.length ?? 0) > 0 ? 'danger' : 'primary'}
      refusal={refusalFor('admin') ?? (preview.data ? null : 'The preview is still loading.')}
      busy={change.isPending}
      failure={change.failure ?? (preview.error && readFailure(preview.error))}
      what={change.failure ? 'Failed to reset the backup policy' : 'Failed to preview the changes'}
      onConfirm={() =>
        change.mutate(etag === undefined ? {} : { ifMatch: etag }, {
          onSuccess: () => onDone('The backup policy was reset. Each replica now uses its own configuration file.'),
        })
      }
      onClose={onClose}
    >
      <p>
        The cluster-wide policy will be deleted. Each replica will immediately use the backup settings in its own
        configuration file.
      </p>
      {preview.data && <PolicyConsequence preview={preview.data} />}
    </ConfirmDialog>
  );
};
