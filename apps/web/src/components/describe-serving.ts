// Explains why the dashboard failed over to another replica, and detects changes to the home replica (the one that
// served the page).

import { normalizeEndpointUrl } from '@quorate/client/endpoints';
import { USER_REQUESTED } from '@quorate/client/replica-selector';
import type { Member } from '@quorate/core/cluster/member';
import { isUp } from '@quorate/core/cluster/member';

/** Converts a failover reason from the API client to a phrase such as "stopped responding". */
export const describeFailoverReason = (reason: string): string => {
  switch (reason) {
    case 'no quorum':
      return 'had no quorum';
    case 'STARTING':
      return 'was starting';
    case 'STOPPING':
      return 'was stopping';
    case 'LEARNER_READ_ONLY':
      return 'was still joining';
    case 'ETCD_UNAVAILABLE':
      return 'lost the connection to its database';
    case 'no connection':
      return 'could not be reached';
    default:
      return 'stopped responding';
  }
};

/**
 * Returns the clause that explains a switch of replicas, such as "r1 stopped responding" or "you switched hosts".
 */
export const describeSwitchReason = (name: string, reason: string): string =>
  reason === USER_REQUESTED ? 'you switched hosts' : `${name} ${describeFailoverReason(reason)}`;

/**
 * `removed`: the home replica is no longer a member. `moved`: it is reachable, but at a different URL than the
 * page's.
 */
export type HomeReplicaChange = { readonly kind: 'removed' } | { readonly kind: 'moved'; readonly publicUrl: string };

/**
 * Returns how the home replica has changed since the page was loaded, or null if there is no relevant change. `id` and
 * `home` are its member ID and URL at load time.
 */
export const detectHomeReplicaChange = (
  members: readonly Pick<Member, 'id' | 'phase' | 'publicUrl'>[],
  { id, home }: { readonly id: string; readonly home: string },
): HomeReplicaChange | null => {
  const member = members.find((candidate) => candidate.id === id);
  if (member === undefined) return { kind: 'removed' };
  const { phase, publicUrl } = member;
  return isUp({ phase }) && publicUrl !== null && normalizeEndpointUrl(publicUrl) !== home
    ? { kind: 'moved', publicUrl }
    : null;
};
