import { useQuery } from '@tanstack/react-query';
import { FailureNotice } from '../../components/failure-notice';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { Skeleton } from '../../ui/skeleton';
import { PolicyForm } from './policy-form';
import { backupPolicyQuery } from './policy-queries';

type PolicyDialogProps = { readonly onClose: () => void; readonly onDone: (message: string) => void };

/** Loads the cluster-wide backup policy and then shows the form for viewing or editing it. */
export const PolicyDialog = ({ onClose, onDone }: PolicyDialogProps) => {
  const query = useQuery(backupPolicyQuery(useTRPC()));
  if (query.data) return <PolicyForm current={query.data.policy} onClose={onClose} onDone={onDone} />;
  return (
    <Dialog open onClose={onClose} title="Backup policy" footer={<Button onClick={onClose}>Close</Button>}>
      {query.error ? (
        <FailureNotice failure={toApiFailure(query.error)} errorTitle="Failed to load the backup policy" />
      ) : (
        <Skeleton className="h-80 w-full" />
      )}
    </Dialog>
  );
};
