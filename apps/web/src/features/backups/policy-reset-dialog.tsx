import { useQuery } from '@tanstack/react-query';
import { FileText } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { backupFilters } from './backup-queries';
import { PolicyPreview } from './policy-preview';
import { backupPolicyQuery, policyPreviewQuery } from './policy-queries';

type PolicyResetDialogProps = { readonly onClose: () => void; readonly onDone: (message: string) => void };

/**
 * Asks for confirmation before the cluster-wide policy is deleted, and previews the effect of the replicas' own
 * configuration files.
 */
export const PolicyResetDialog = ({ onClose, onDone }: PolicyResetDialogProps) => {
  const api = useApi();
  const trpc = useTRPC();
  const preview = useQuery(policyPreviewQuery(trpc, api, null));
  // The ETag is optional, so that a policy that cannot be read can still be deleted.
  const etag = useQuery(backupPolicyQuery(trpc)).data?.policy.etag;
  return (
    <ConfirmDialog
      title="Reset the backup policy?"
      name={(preview.data?.removed.length ?? 0) > 0 ? 'delete' : null}
      verb="Reset policy"
      icon={FileText}
      variant={(preview.data?.removed.length ?? 0) > 0 ? 'danger' : 'primary'}
      rule="admin"
      disabledReason={preview.data ? null : 'The preview is still loading.'}
      request={(api) => api.backups.policy.reset.mutate}
      input={etag === undefined ? {} : { ifMatch: etag }}
      refresh={(trpc) => [trpc.backups.policy.pathFilter(), ...backupFilters(trpc)]}
      errorTitle="Failed to reset the backup policy"
      onDone={() => onDone('The backup policy was reset. Each host now uses its own configuration file.')}
      onClose={onClose}
    >
      <p>
        The cluster-wide policy will be deleted. Each host will immediately use the backup settings in its own
        configuration file.
      </p>
      {preview.data && <PolicyPreview preview={preview.data} />}
      {preview.error && (
        <FailureNotice failure={toApiFailure(preview.error)} errorTitle="Failed to preview the changes" />
      )}
    </ConfirmDialog>
  );
};
