import type { Rejoin } from '@quorate/core/api/rejoins';
import type { Tone } from '../../ui/tone';

type RejoinWords = { readonly tone: Tone; readonly mark: string; readonly sentence: string };

/** Why it is away, and what comes next. */
export const describeRejoin = ({ reason, generation, state, by }: Rejoin): RejoinWords => {
  const why = {
    removed: 'This replica was removed from the cluster.',
    fenced: `The cluster was restored or recovered without this replica, which still has data from generation ${generation}.`,
    damaged: "This replica's data is corrupt, so its etcd member will be replaced.",
  }[reason];
  if (state === 'approved')
    return {
      tone: 'info',
      mark: 'approved',
      sentence: `${why} ${by ?? 'An administrator'} approved the request. The replica will rejoin within a few seconds.`,
    };
  if (state === 'refused')
    return {
      tone: 'neutral',
      mark: 'denied',
      sentence: `${why} ${by ?? 'An operator'} denied the request. The replica cannot rejoin unless the request is approved.`,
    };
  return {
    tone: 'warning',
    mark: 'pending',
    sentence: `${why} If you approve the request, the replica moves its old data to the set-aside directory and rejoins as a learner.`,
  };
};
