/** Which members are defragmented, and in which order. Pure. */
import type { Member } from '@quorate/core/cluster/member';
import { inNaturalOrder } from '@quorate/core/cluster/natural-order';

export type ReclaimPlan = {
  /** One after the other; the leader, whose stillness is felt by all, last. */
  readonly defragment: readonly Member[];
  readonly skipped: readonly { readonly member: Member; readonly why: string }[];
};

export const planReclaim = (members: readonly Member[]): ReclaimPlan => {
  const whyNot = (member: Member): string | null => {
    if (member.phase === 'slow')
      return `${labelOf(member)} is responding slowly, and defragmentation would slow it down further`;
    if (!isUp(member)) return `${labelOf(member)} is not responding and cannot be defragmented until it is back online`;
    return member.isSelf || member.replicaUrl !== null ? null : `the address of ${labelOf(member)} is unknown`;
  };
  return {
    defragment: members.filter((member) => whyNot(member) === null).sort(leaderLast),
    skipped: members.flatMap((member) => {
      const why = whyNot(member);
      return why === null ? [] : [{ member, why }];
    }),
  };
};

/** Learners first: nobody waits for them. */
const leaderLast = (a: Member, b: Member): number =>
  Number(a.isLeader) - Number(b.isLeader) ||
  Number(a.role === 'voter') - Number(b.role === 'voter') ||
  inNaturalOrder(a.name, b.name);

const isUp = ({ phase }: Member): boolean => phase === 'ready' || phase === 'catching-up';

export const labelOf = ({ name, id }: Pick<Member, 'name' | 'id'>): string => name || id;
