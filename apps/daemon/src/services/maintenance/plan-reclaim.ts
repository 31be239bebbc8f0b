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
    if (member.phase === 'slow') return `${labelOf(member)} responds slowly, and defragmenting would block it further`;
    if (!isUp(member)) return `${labelOf(member)} does not answer: it defragments nothing while it is down, and catches up when it is back`;
    return member.isSelf || member.replicaUrl !== null ? null : `nobody knows where ${labelOf(member)} listens`;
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
  Number(a.isLeader) - Number(b.isLeader) || Number(a.role === 'voter') - Number(b.role === 'voter') || inNaturalOrder(a.name, b.name);

const isUp = ({ phase }: Member): boolean => phase === 'ready' || phase === 'catching-up';

export const labelOf = ({ name, id }: Pick<Member, 'name' | 'id'>): string => name || id;
