import { previewPromotion } from '@quorate/core/cluster/preview-change';
import { toQuorumMember } from '@quorate/core/cluster/quorum';
import { ArrowUpFromLine } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { JoinProgressView } from '../../components/join-progress';
import { memberLabel } from '../../components/member-label';
import { usePageContext } from '../../components/page-context';
import type { MemberDialogProps } from './member-dialog-props';
import { QuorumChange } from './quorum-change';

/**
 * Shows how promoting a learner or standby changes the quorum, and requests the promotion. The daemon still checks that
 * the replica has caught up with the leader.
 */
export const PromoteDialog = ({ member, disabledReason, onClose, onDone }: MemberDialogProps) => {
  const { status } = usePageContext();
  const label = memberLabel(member);
  const currentMember = status.members.find((candidate) => candidate.id === member.id);
  const members = (currentMember ? status.members : [...status.members, member]).map(toQuorumMember);
  const { before, after } = previewPromotion(members, member.id);
  const roleReason = currentMember?.role === 'voter' ? 'The replica is already a voter.' : null;
  const reason =
    disabledReason ?? (currentMember === undefined ? 'The replica is no longer a member of the cluster.' : roleReason);
  return (
    <ConfirmDialog
      title={`Promote ${label}?`}
      description={
        member.role === 'standby'
          ? 'The standby replica will become a voter.'
          : 'Learners are promoted automatically when they have caught up with the leader. This action requests the promotion now.'
      }
      alert={false}
      verb={`Promote ${label}`}
      icon={ArrowUpFromLine}
      variant="primary"
      disabledReason={reason}
      request={(api) => api.cluster.promoteMember.mutate}
      input={{ id: member.id }}
      refresh={(trpc) => [trpc.cluster.status.queryFilter()]}
      awaitRefresh
      errorTitle={`Failed to promote ${label}`}
      onDone={({ wasVoter }) => onDone(wasVoter ? `${label} was already a voter.` : `${label} is now a voter.`)}
      onClose={onClose}
    >
      <QuorumChange before={before} after={after} />
      {currentMember?.join && <JoinProgressView join={currentMember.join} />}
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
    </ConfirmDialog>
  );
};
