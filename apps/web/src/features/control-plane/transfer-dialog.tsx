import { useQuery } from '@tanstack/react-query';
import { Crown } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Consequences } from '../../components/consequences';
import { FailureNotice } from '../../components/failure-notice';
import { memberLabel } from '../../components/member-label';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { formatRoundTrip } from '../../lib/format';
import { Skeleton } from '../../ui/skeleton';
import type { MemberDialogProps } from './member-dialog-props';
import { leadershipPreviewQuery } from './member-queries';
import { QuorumChange } from './quorum-change';

/** Previews and performs a leadership transfer. The transfer is harmless, so the user does not have to type a name. */
export const TransferDialog = ({ member, disabledReason, onClose, onDone }: MemberDialogProps) => {
  const trpc = useTRPC();
  const label = memberLabel(member);
  const preview = useQuery(leadershipPreviewQuery(trpc, member.id));
  const reason = disabledReason ?? (preview.data ? preview.data.reason : 'The safety check has not finished yet.');
  return (
    <ConfirmDialog
      title={`Make ${label} the leader?`}
      description="The Raft leader orders all writes. Any reachable voter can become the leader."
      alert={false}
      verb={`Make ${label} the leader`}
      icon={Crown}
      variant="primary"
      disabledReason={reason}
      request={(api) => api.cluster.transferLeadership.mutate}
      input={{ to: member.id }}
      refresh={(trpc) => [trpc.cluster.status.queryFilter()]}
      awaitRefresh
      errorTitle={`Failed to transfer leadership to ${label}`}
      onDone={(result) => onDone(`Leadership was transferred to ${result.name} in ${formatRoundTrip(result.tookMs)}.`)}
      onClose={onClose}
    >
      {preview.isPending && <Skeleton className="h-32 w-full" />}
      {preview.isError && (
        <FailureNotice
          failure={toApiFailure(preview.error)}
          errorTitle="Failed to check whether the leadership transfer is possible"
        />
      )}
      {preview.data && <QuorumChange before={preview.data.quorum} after={preview.data.quorum} />}
      {preview.data && (
        <Consequences lines={preview.data.reason === null ? preview.data.consequences : [preview.data.reason]} />
      )}
    </ConfirmDialog>
  );
};
