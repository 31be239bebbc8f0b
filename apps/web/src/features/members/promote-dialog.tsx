'use client';

import { previewPromotion } from '@quorate/core/cluster/preview-change';
import { toQuorumMember } from '@quorate/core/cluster/quorum';
import { useQueryClient } from '@tanstack/react-query';
import { ArrowUpFromLine } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { JoinProgressView } from '../../components/join-progress';
import { memberLabel } from '../../components/member-label';
import { useApi, useTRPC } from '../../lib/api-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import type { MemberDialogProps } from './member-dialog-props';
import { QuorumChange } from './quorum-change';

/** Gives a learner its vote now, after it told what that changes. The daemon still looks whether the learner has caught up. */
export const PromoteDialog = ({ member, refusal, onClose, onDone }: MemberDialogProps) => {
  const api = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const { status } = useFrame();
  const label = memberLabel(member);
  const present = status.members.find((one) => one.id === member.id);
  const members = (present ? status.members : [...status.members, member]).map(toQuorumMember);
  const { before, after } = previewPromotion(members, member.id);
  const promotion = useChange({
    run: (input: { readonly id: string }, once) => api.cluster.promoteMember.mutate(input, once),
    onSettled: () => queryClient.invalidateQueries(trpc.cluster.status.queryFilter()),
  });
  const reason =
    refusal ??
    (present === undefined
      ? 'The replica is no longer a member of the cluster.'
      : present.role === 'voter'
        ? 'The replica is already a voter.'
        : null);
  return (
    <Dialog
      open
      onClose={onClose}
      title={`Promote ${label}?`}
      description={
        member.role === 'standby'
          ? 'The standby replica will become a voter.'
          : 'Learners are promoted automatically when they have caught up with the leader. This action requests the promotion now.'
      }
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button
            look="primary"
            icon={ArrowUpFromLine}
            disabledReason={reason}
            busy={promotion.isPending}
            onClick={() =>
              promotion.mutate(
                { id: member.id },
                {
                  onSuccess: ({ wasVoter }) =>
                    onDone(wasVoter ? `${label} was already a voter.` : `${label} is now a voter.`),
                },
              )
            }
          >
            Promote {label}
          </Button>
        </>
      }
    >
      <QuorumChange before={before} after={after} />
      {present?.join && <JoinProgressView join={present.join} />}
      <ul aria-label="Consequences" className="flex list-disc flex-col gap-1 pl-4 marker:text-faint">
        <li>
          After the promotion, quorum requires {after.needed} of {after.voters} voters.
        </li>
        <li>
          The promotion is rejected if the {member.role} is too far behind the leader, because a lagging voter would
          delay writes.
        </li>
        {after.voters % 2 === 0 && (
          <li>
            {after.voters} voters tolerate no more failures than {after.voters - 1}. Add another replica to get an odd
            number of voters.
          </li>
        )}
      </ul>
      {promotion.failure && <FailureNotice failure={promotion.failure} what={`Failed to promote ${label}`} />}
    </Dialog>
  );
};
