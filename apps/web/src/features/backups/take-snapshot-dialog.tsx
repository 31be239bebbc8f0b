'use client';

import { Camera } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { usePageContext } from '../../components/page-context';
import { useQueryParams } from '../../lib/use-query-params';
import { useTakeSnapshot } from './take-snapshot-button';

/** Asks for confirmation when the user follows a `?take=1` link, because opening a URL must never change anything. */
export const TakeSnapshotDialog = () => {
  const [, updateSearchParams] = useQueryParams();
  const mutation = useTakeSnapshot();
  return (
    <ConfirmDialog
      title="Create a cluster backup?"
      name={null}
      verb="Create backup"
      icon={Camera}
      variant="primary"
      disabledReason={usePageContext().disabledReasonFor('operator')}
      busy={mutation.isPending}
      failure={mutation.failure}
      errorTitle="Failed to start the backup"
      onConfirm={() => mutation.mutate({ replica: null })}
      onClose={() => updateSearchParams({ take: null })}
    >
      <p>
        One replica saves the complete cluster state to a file and then verifies the file. The cluster keeps accepting
        writes during the backup.
      </p>
    </ConfirmDialog>
  );
};
