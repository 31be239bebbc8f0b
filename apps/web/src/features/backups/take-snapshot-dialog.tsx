import { Camera } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { useQueryParams } from '../../lib/use-query-params';
import { operationsKey } from './backup-queries';

/** Asks for confirmation when the user follows a `?take=1` link, because opening a URL must never change anything. */
export const TakeSnapshotDialog = () => {
  const [, updateSearchParams] = useQueryParams();
  return (
    <ConfirmDialog
      title="Create a cluster backup?"
      verb="Create backup"
      icon={Camera}
      variant="primary"
      rule="operator"
      request={(api) => api.backups.create.mutate}
      input={{ replica: null }}
      refresh={(trpc) => [{ queryKey: operationsKey(trpc) }]}
      errorTitle="Failed to start the backup"
      onDone={({ jobId }) => updateSearchParams({ job: jobId, take: null })}
      onClose={() => updateSearchParams({ take: null })}
    >
      <p>
        One host saves the complete cluster state to a file and then verifies the file. The cluster keeps accepting
        writes during the backup.
      </p>
    </ConfirmDialog>
  );
};
