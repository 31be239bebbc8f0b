'use client';

import { useQuery } from '@tanstack/react-query';
import { FailureNotice } from '../../components/failure-notice';
import { useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { Skeleton } from '../../ui/skeleton';
import { PolicyForm } from './policy-form';
import { backupPolicyQuery } from './policy-queries';

type PolicyDialogProps = { readonly onClose: () => void; readonly onDone: (news: string) => void };

/** The policy of backups for the whole cluster, to be changed or looked at. */
export const PolicyDialog = ({ onClose, onDone }: PolicyDialogProps) => {
  const query = useQuery(backupPolicyQuery(useTRPC()));
  if (query.data) return <PolicyForm now={query.data.policy} onClose={onClose} onDone={onDone} />;
  return (
    <Dialog open onClose={onClose} title="Backup policy" footer={<Button onClick={onClose}>Close</Button>}>
      {query.error ? (
        <FailureNotice failure={readFailure(query.error)} what="Failed to load the backup policy" />
      ) : (
        <Skeleton className="h-80 w-full" />
      )}
    </Dialog>
  );
};
