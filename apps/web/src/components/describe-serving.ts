import { addressOf } from '@quorate/client/endpoints';
import { ASKED_FOR } from '@quorate/client/serving';
import type { Member } from '@quorate/core/cluster/member';
import { isUp } from '@quorate/core/cluster/member';

/** Why a replica was left, in words: "stopped answering". The reasons are those of core's client. */
export const describeFailure = (reason: string): string => {
  switch (reason) {
    case 'no quorum':
      return 'had no quorum';
    case 'STARTING':
      return 'was starting';
    case 'STOPPING':
      return 'was stopping';
    case 'LEARNER_READ_ONLY':
      return 'was still a learner';
    case 'ETCD_UNAVAILABLE':
      return 'lost the connection to its etcd member';
    case 'no connection':
      return 'could not be reached';
    default:
      return 'stopped responding';
  }
};

/** Why the page went on elsewhere: "r1 stopped answering", or "as you asked". */
export const describeLeaving = (name: string, reason: string): string =>
  reason === ASKED_FOR ? 'you switched replicas' : `${name} ${describeFailure(reason)}`;

/** `removed`: it is no member any more. `elsewhere`: it answers, at another address than that of the page. */
export type HomeFate = { readonly kind: 'removed' } | { readonly kind: 'elsewhere'; readonly publicUrl: string };

/** What became of the replica that the page was loaded from, `id` as it said then; null: nothing that a page must know. */
export const fateOf = (
  members: readonly Pick<Member, 'id' | 'phase' | 'publicUrl'>[],
  { id, home }: { readonly id: string; readonly home: string },
): HomeFate | null => {
  const member = members.find((one) => one.id === id);
  if (member === undefined) return { kind: 'removed' };
  const { phase, publicUrl } = member;
  return isUp({ phase }) && publicUrl !== null && addressOf(publicUrl) !== home
    ? { kind: 'elsewhere', publicUrl }
    : null;
};
