'use client';

import { useQuery, useQueryClient } from '@tanstack/react-query';
import { FileText } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { usePageContext } from '../../components/page-context';
import { useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { useApiMutation } from '../../lib/use-api-mutation';
import { PolicyPreview } from './policy-preview';
import { backupPolicyQuery, invalidatePolicy, policyPreviewQuery } from './policy-queries';

type PolicyResetDialogProps = { readonly onClose: () => void; readonly onDone: (message: string) => void };

/**
 * Asks for confirmation before the cluster-wide policy is deleted, and previews the effect of the replicas' own
 * configuration files.
 */
export const PolicyResetDialog = ({ onClose, onDone }: PolicyResetDialogProps) => {
  const api = useApi();
  const { disabledReasonFor } = usePageContext();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const preview = useQuery(policyPreviewQuery(trpc, api, null));
  // The ETag is optional, so that a policy that cannot be read can still be deleted.
  const etag = useQuery(backupPolicyQuery(trpc)).data?.policy.etag;
  const mutation = useApiMutation({
    run: (input: { readonly ifMatch?: string }, idempotency) => api.backups.policy.reset.mutate(input, idempotency),
    onSettled: () => invalidatePolicy(queryClient, trpc),
  });
  return (
    <ConfirmDialog
      title="Reset the backup policy?"
      name={(preview.data?.removed.length ?? 0) > 0 ? 'delete' : null}
      verb="Reset policy"
      icon={FileText}
      variant={(preview.data?.removed.length ?? 0) > 0 ? 'danger' : 'primary'}
      disabledReason={disabledReasonFor('admin') ?? (preview.data ? null : 'The preview is still loading.')}
      busy={mutation.isPending}
      failure={mutation.failure ?? (preview.error && toApiFailure(preview.error))}
      errorTitle={mutation.failure ? 'Failed to reset the backup policy' : 'Failed to preview the changes'}
      onConfirm={() =>
        mutation.mutate(etag === undefined ? {} : { ifMatch: etag }, {
          onSuccess: () => onDone('The backup policy was reset. Each replica now uses its own configuration file.'),
        })
      }
      onClose={onClose}
    >
      <p>
        The cluster-wide policy will be deleted. Each replica will immediately use the backup settings in its own
        configuration file.
      </p>
      {preview.data && <PolicyPreview preview={preview.data} />}
    </ConfirmDialog>
  );
};
