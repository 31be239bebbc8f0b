'use client';

import type { Member } from '@quorate/core/cluster/member';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Crown } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { memberLabel } from '../../components/member-label';
import { useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { formatRoundTrip } from '../../lib/format';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { Skeleton } from '../../ui/skeleton';
import type { MemberDialogProps } from './member-dialog-props';
import { leadershipPreviewQuery } from './member-queries';
import { Consequences, QuorumChange } from './quorum-change';

/** Previews and performs a leadership transfer. The transfer is harmless, so the user does not have to type a name. */
export const TransferDialog = ({ member, disabledReason, onClose, onDone }: MemberDialogProps) => {
  const api = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const label = memberLabel(member);
  const preview = useQuery(leadershipPreviewQuery(trpc, member.id));
  const transfer = useApiMutation({
    run: (input: { readonly to: Member['id'] }, idempotency) =>
      api.cluster.transferLeadership.mutate(input, idempotency),
    onSettled: () => queryClient.invalidateQueries(trpc.cluster.status.queryFilter()),
  });
  const reason = disabledReason ?? (preview.data ? preview.data.reason : 'The safety check has not finished yet.');
  return (
    <Dialog
      open
      onClose={onClose}
      title={`Make ${label} the leader?`}
      description="The Raft leader orders all writes. Any reachable voter can become the leader."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button
            variant="primary"
            icon={Crown}
            disabledReason={reason}
            busy={transfer.isPending}
            onClick={() =>
              transfer.mutate(
                { to: member.id },
                {
                  onSuccess: (result) =>
                    onDone(`${result.name} is now the leader. The transfer took ${formatRoundTrip(result.tookMs)}.`),
                },
              )
            }
          >
            Make {label} the leader
          </Button>
        </>
      }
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
      {transfer.failure && (
        <FailureNotice failure={transfer.failure} errorTitle={`Failed to transfer leadership to ${label}`} />
      )}
    </Dialog>
  );
};
