// The queries and mutations for join tokens.

import type { CreateJoinTokenInputSchema, CreateJoinTokenOutput } from '@quorate/core/api/join-tokens';
import { type QueryFilters, useQueryClient } from '@tanstack/react-query';
import type * as z from 'zod';
import { searchInput } from '../../components/list-search';
import { type Trpc, useApi, useTRPC } from '../../lib/api-context';
import { LIVE_FAST, PAGINATED } from '../../lib/query-options';
import { type ApiMutation, useApiMutation } from '../../lib/use-api-mutation';

const PAGE_SIZE = 50;

/** Follows the most recent join tokens. */
export const newestTokensQuery = (trpc: Trpc) => trpc.joinTokens.list.queryOptions({ limit: PAGE_SIZE }, LIVE_FAST);

/** Queries all join tokens that match `search`, one page at a time. */
export const joinTokenPagesQuery = (trpc: Trpc, search: string) =>
  trpc.joinTokens.list.infiniteQueryOptions({ limit: PAGE_SIZE, ...searchInput(search) }, PAGINATED);

/**
 * Follows the most recent join with a token, even after it has finished. This is the only source of the reason for a
 * rollback.
 */
export const lastJoinQuery = (trpc: Trpc, tokenId: string) =>
  trpc.cluster.addReplicaStatus.queryOptions({ tokenId }, LIVE_FAST);

type NewJoinToken = z.input<typeof CreateJoinTokenInputSchema>;

/**
 * Returns the mutation that creates a join token. The response contains the secret, so it is dropped from the cache
 * when the component unmounts.
 */
export const useCreateJoinToken = (): ApiMutation<NewJoinToken, CreateJoinTokenOutput> => {
  const api = useApi();
  const onSettled = useInvalidateTokens();
  return useApiMutation({
    run: api.joinTokens.create.mutate,
    onSettled,
    gcTime: 0,
  });
};

/** Selects the queries that a change to a join token affects. */
export const tokenFilters = (trpc: Trpc): QueryFilters[] => [
  trpc.joinTokens.pathFilter(),
  trpc.cluster.addReplicaStatus.pathFilter(),
  trpc.events.list.queryFilter(),
];

/** Returns a function that invalidates the queries that a change to a join token affects. */
export const useInvalidateTokens = (): (() => Promise<void>) => {
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return async () => {
    await Promise.all(tokenFilters(trpc).map((filter) => queryClient.invalidateQueries(filter)));
  };
};
