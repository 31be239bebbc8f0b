// Text about the cluster's members for the Replicas page: the number of members per role, and why a learner is stuck.

import type { Member } from '@quorate/core/cluster/member';
import { formatPlural } from '../../lib/format';

/** Formats the number of members per role, such as "3 voters, 1 learner". */
export const formatMemberCounts = (members: readonly Member[]): string => {
  const counts = (['voter', 'standby', 'learner'] as const).map((role) => ({
    role,
    count: members.filter((member) => member.role === role).length,
  }));
  return counts
    .flatMap(({ role, count }) => (count === 0 && role !== 'voter' ? [] : [formatPlural(count, role)]))
    .join(', ');
};

/**
 * Explains why a learner is not on its way to promotion, or returns null for any other member. A stuck learner occupies
 * a learner slot until an operator restarts its host or evicts it.
 */
export const describeStuckLearner = (member: Member): string | null => {
  if (member.role !== 'learner') return null;
  if (member.join === null && member.phase !== 'catching-up')
    return 'No join is in progress for this learner, so it will not be promoted automatically.';
  if (member.phase === 'stalled') return 'This learner is not making progress.';
  if (member.phase === 'unreachable') return 'This learner is unreachable.';
  return null;
};
