import type { Rejoin } from '@quorate/core/api/rejoins';
import type { Tone } from '../../ui/tone';

type RejoinDescription = { readonly tone: Tone; readonly label: string; readonly message: string };

/** Describes a replica's request to rejoin the cluster: a status label, why the replica left, and what happens next. */
export const describeRejoin = ({ reason, generation, state, by }: Rejoin): RejoinDescription => {
  const cause = {
    removed: 'This replica was removed from the cluster.',
    fenced: `The cluster was restored or recovered without this replica, which still has data from generation ${generation}.`,
    corrupt: "This replica's data is corrupt, so its etcd member will be replaced.",
  }[reason];
  if (state === 'approved')
    return {
      tone: 'info',
      label: 'approved',
      message: `${cause} ${by ?? 'An administrator'} approved the request. The replica will rejoin within a few seconds.`,
    };
  if (state === 'refused')
    return {
      tone: 'neutral',
      label: 'denied',
      message: `${cause} ${by ?? 'An operator'} denied the request. The replica cannot rejoin unless the request is approved.`,
    };
  return {
    tone: 'warning',
    label: 'pending',
    message: `${cause} If you approve the request, the replica moves its old data to the set-aside directory and rejoins as a learner.`,
  };
};
