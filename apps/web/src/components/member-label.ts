import type { Member } from '@quorate/core/cluster/member';
import { inNaturalOrder } from '@quorate/core/cluster/natural-order';

/** What people call a member: its name, or its id while it has none. */
export const memberLabel = (member: Pick<Member, 'id' | 'name'>): string =>
  member.name === '' ? member.id : member.name;

/** Members in the order in which people count them: r2 before r10; nameless ones last. */
export const sortMembers = (members: readonly Member[]): Member[] =>
  [...members].sort(
    (a, b) =>
      Number(a.name === '') - Number(b.name === '') || inNaturalOrder(a.name, b.name) || inNaturalOrder(a.id, b.id),
  );
