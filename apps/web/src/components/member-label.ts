// Helpers for displaying etcd members.

import type { Member } from '@quorate/core/cluster/member';
import { compareNatural } from '@quorate/core/text/natural-order';

/** Returns a member's name, or its ID if it has no name yet. */
export const memberLabel = (member: Pick<Member, 'id' | 'name'>): string =>
  member.name === '' ? member.id : member.name;

/** Sorts members in natural order (r2 before r10), with unnamed members last. */
export const sortMembers = (members: readonly Member[]): Member[] =>
  [...members].sort(
    (a, b) =>
      Number(a.name === '') - Number(b.name === '') || compareNatural(a.name, b.name) || compareNatural(a.id, b.id),
  );
