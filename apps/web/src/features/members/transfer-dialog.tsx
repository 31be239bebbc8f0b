'use client';

import type { Member } from '@quorate/core/cluster/member';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Crown } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { memberLabel } from '../../components/member-label';
import { useApi } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { formatRoundTrip } from '../../lib/format';
import { queryKeys } from '../../lib/query-keys';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { Skeleton } from '../../ui/skeleton';
import type { MemberDialogProps } from './member-dialog-props';
import { leadershipPreviewQuery } from './member-queries';
import { Consequences, QuorumChange } from './quorum-change';

/** Hands leadership to a member, after it told what that means. Nothing is lost by it, so no name is asked for. */
export const TransferDialog = ({ member, refusal, onClose, onDone }: MemberDialogProps) => {
  const api = useApi();
  const queryClient = useQueryClient();
  const label = memberLabel(member);
  const preview = useQuery(leadershipPreviewQuery(api, member.id));
  const transfer = useChange({
    run: (input: { readonly to: Member['id'] }, once) => api.cluster.transferLeadership.mutate(input, once),
    onSettled: () => queryClient.invalidateQueries({ queryKey: queryKeys.clusterStatus }),
  });
  const reason = refusal ?? (preview.data ? preview.data.reason : 'What this would mean is not known yet.');
  return (
    <Dialog
      open
      onClose={onClose}
      title={`Make ${label} the leader?`}
      description="The leader decides the order of all writes. Any voter that is in contact can lead."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button
            look="primary"
            icon={Crown}
            disabledReason={reason}
            busy={transfer.isPending}
            onClick={() =>
              transfer.mutate({ to: member.id }, { onSuccess: (moved) => onDone(`${moved.name} leads now; that took ${formatRoundTrip(moved.tookMs)}.`) })
            }
          >
            Make {label} the leader
          </Button>
        </>
      }
    >
      {preview.isPending && <Skeleton className="h-32 w-full" />}
      {preview.isError && <FailureNotice failure={readFailure(preview.error)} what="What this would mean could not be worked out" />}
      {preview.data && <QuorumChange before={preview.data.quorum} after={preview.data.quorum} />}
      {preview.data && <Consequences lines={preview.data.reason === null ? preview.data.consequences : [preview.data.reason]} />}
      {transfer.failure && <FailureNotice failure={transfer.failure} what={`${label} does not lead`} />}
    </Dialog>
  );
};
