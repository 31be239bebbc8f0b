/** Decides which members to defragment, and in which order. */
import type { Member } from '@quorate/core/cluster/member';
import { compareNatural } from '@quorate/core/text/natural-order';

export type DefragmentationPlan = {
  /** The members in execution order. The leader is last, because its pause affects the whole cluster. */
  readonly defragment: readonly Member[];
  readonly skipped: readonly { readonly member: Member; readonly reason: string }[];
};

/** Orders the members that can be defragmented, and gives a reason for each member that is skipped. */
export const planDefragmentation = (members: readonly Member[]): DefragmentationPlan => {
  const getSkipReason = (member: Member): string | null => {
    if (member.phase === 'slow')
      return `${formatMemberLabel(member)} is responding slowly, and defragmentation would slow it down further`;
    if (!isUp(member))
      return `${formatMemberLabel(member)} is not responding and cannot be defragmented until it is back online`;
    return member.isSelf || member.replicaUrl !== null
      ? null
      : `the address of ${formatMemberLabel(member)} is unknown`;
  };
  return {
    defragment: members.filter((member) => getSkipReason(member) === null).sort(leaderLast),
    skipped: members.flatMap((member) => {
      const reason = getSkipReason(member);
      return reason === null ? [] : [{ member, reason }];
    }),
  };
};

/** Sorts learners first, because no write waits for them, and the leader last. */
const leaderLast = (a: Member, b: Member): number =>
  Number(a.isLeader) - Number(b.isLeader) ||
  Number(a.role === 'voter') - Number(b.role === 'voter') ||
  compareNatural(a.name, b.name);

const isUp = ({ phase }: Member): boolean => phase === 'ready' || phase === 'catching-up';

/** Returns a member's name, or its ID if it has no name yet. */
export const formatMemberLabel = ({ name, id }: Pick<Member, 'name' | 'id'>): string => name || id;
