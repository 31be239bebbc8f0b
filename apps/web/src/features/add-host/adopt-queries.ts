// The query and the mutation that the wizard uses to adopt a running host.

import type { AdoptInput, AdoptState } from '@quorate/core/api/adopt';
import { useQueryClient } from '@tanstack/react-query';
import { type Trpc, useApi, useTRPC } from '../../lib/api-context';
import { type ApiMutation, useApiMutation } from '../../lib/use-api-mutation';

/** The state is polled because only the adopting replica knows why a host failed, and no live stream reports it. */
const POLL_MS = 1_000;

/** Polls the state of an adoption until the adoption has finished. */
export const adoptStateQuery = (trpc: Trpc, tokenId: string) =>
  trpc.cluster.addReplicaStatus.queryOptions(
    { tokenId },
    {
      refetchInterval: ({ state }) => (state.data && isAdoptFinished(state.data) ? false : POLL_MS),
      refetchIntervalInBackground: true,
    },
  );

export const isAdoptFinished = ({ phase }: Pick<AdoptState, 'phase'>): boolean =>
  phase === 'promoted' || phase === 'failed' || phase === 'checked';

/**
 * Returns the mutation that adopts a host or only checks it. The input contains a credential, so the mutation is not
 * kept in the cache.
 */
export const useAdoptHost = (): ApiMutation<AdoptInput, AdoptState> => {
  const api = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return useApiMutation({
    run: (input: AdoptInput, idempotency) => api.cluster.addReplica.mutate(input, idempotency),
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
