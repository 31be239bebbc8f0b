import { useQueryClient } from '@tanstack/react-query';
import { Camera } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { useApi, useTRPC } from '../../lib/api-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { operationsKey } from './backup-queries';

type TakeSnapshotButtonProps = {
  /** The replica that creates the backup, or null to let the cluster choose. */
  readonly replica: string | null;
  readonly variant?: 'primary' | 'secondary';
  readonly size?: 'small' | 'normal';
};

/**
 * Starts a backup job. The job ID is stored in the URL (`?job=`), so the page keeps tracking the job after a reload.
 */
export const TakeSnapshotButton = ({ replica, variant = 'secondary', size = 'normal' }: TakeSnapshotButtonProps) => {
  const { disabledReasonFor } = usePageContext();
  const mutation = useTakeSnapshot();
  return (
    <>
      <Button
        variant={variant}
        size={size}
        icon={Camera}
        disabledReason={disabledReasonFor('operator')}
        busy={mutation.isPending}
        onClick={() => mutation.mutate({ replica })}
        aria-label={replica === null ? undefined : `Back up now on ${replica}`}
      >
        {replica === null ? 'Create backup' : 'Back up now'}
      </Button>
      {mutation.failure && (
        <div className="basis-full">
          <FailureNotice failure={mutation.failure} errorTitle="Failed to start the backup" />
        </div>
      )}
    </>
  );
};

/** Returns a mutation that starts a backup job and stores its ID in the URL. */
const useTakeSnapshot = () => {
  const { backups } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const [, updateSearchParams] = useQueryParams();
  return useApiMutation({
    run: backups.create.mutate,
    onSuccess: ({ jobId }) => {
      updateSearchParams({ job: jobId, take: null });
      void queryClient.invalidateQueries({ queryKey: operationsKey(trpc) });
    },
  });
};
