import type { Member } from '@quorate/core/cluster/member';
import { formatPlural } from '../../lib/format';

/** "3 voters, 1 learner". */
export const countMembers = (members: readonly Member[]): string => {
  const counted = (['voter', 'standby', 'learner'] as const).map((role) => ({
    role,
    count: members.filter((member) => member.role === role).length,
  }));
  return counted
    .flatMap(({ role, count }) => (count === 0 && role !== 'voter' ? [] : [formatPlural(count, role)]))
    .join(', ');
};

/**
 * Why a learner dangles: it takes a place and nobody brings it on; null for every other member. What can be done is to start its host again or to evict it.
 */
export const danglingReason = (member: Member): string | null => {
  if (member.role !== 'learner') return null;
  if (member.join === null && member.phase !== 'catching-up')
    return 'No join is in progress for this learner, so it will not be promoted automatically.';
  if (member.phase === 'stalled') return 'This learner is not making progress.';
  if (member.phase === 'unreachable') return 'This learner is unreachable.';
  return null;
};
