'use client';

import type { PullInInput, PullInState } from '@quorate/core/api/push-join';
import { useQueryClient } from '@tanstack/react-query';
import { type Trpc, useApi, useTRPC } from '../../lib/api-context';
import { type Change, useChange } from '../../lib/use-change';

/** Why a host failed is known to the replica that pulled it in, and comes by no stream. */
const POLL_MS = 1_000;

/** How far a host is that was pulled in, until that is over. */
export const pullInStateQuery = (trpc: Trpc, tokenId: string) =>
  trpc.cluster.addReplicaStatus.queryOptions(
    { tokenId },
    {
      refetchInterval: ({ state }) => (state.data && isOver(state.data) ? false : POLL_MS),
      refetchIntervalInBackground: true,
    },
  );

/** True when nothing follows by itself. */
export const isOver = ({ phase }: Pick<PullInState, 'phase'>): boolean =>
  phase === 'promoted' || phase === 'failed' || phase === 'checked';

/** Asks the host, or only checks it. The input holds a secret: nothing of it is kept but in the form. */
export const usePullIn = (): Change<PullInInput, PullInState> => {
  const api = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return useChange({
    run: (input: PullInInput, once) => api.cluster.addReplica.mutate(input, once),
    onSettled: async () => {
      await Promise.all([
        queryClient.invalidateQueries(trpc.joinTokens.pathFilter()),
        queryClient.invalidateQueries(trpc.cluster.addReplicaStatus.pathFilter()),
        queryClient.invalidateQueries(trpc.events.list.queryFilter()),
      ]);
    },
    gcTime: 0,
  });
};
