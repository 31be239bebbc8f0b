'use client';

import type { CreateJoinTokenOutput, JoinToken } from '@quorate/core/api/join-tokens';
import { useQueryClient } from '@tanstack/react-query';
import { searchInput } from '../../components/list-search';
import { type Trpc, useApi, useTRPC } from '../../lib/api-context';
import { PAGINATED } from '../../lib/query-options';
import { type Change, useChange } from '../../lib/use-change';

const PAGE_SIZE = 50;
/** The last word about a join that ended comes by no stream. */
const LAST_JOIN_EVERY_MS = 2_000;

/** The newest join tokens. The live stream marks them out of date when a join moves; opening the page or coming back to it reads them anew. */
export const newestTokensQuery = (trpc: Trpc) => trpc.joinTokens.list.queryOptions({ limit: PAGE_SIZE });

/** All join tokens, page after page. */
export const joinTokenPagesQuery = (trpc: Trpc, search: string) =>
  trpc.joinTokens.list.infiniteQueryOptions({ limit: PAGE_SIZE, ...searchInput(search) }, PAGINATED);

/** The last join with a token, also after it ended: why it was undone is told nowhere else. */
export const lastJoinQuery = (trpc: Trpc, tokenId: string) =>
  trpc.cluster.addReplicaStatus.queryOptions(
    { tokenId },
    {
      refetchInterval: LAST_JOIN_EVERY_MS,
      refetchIntervalInBackground: false,
    },
  );

export type NewJoinToken = {
  readonly name?: string;
  readonly ttl: string;
  readonly maxUses: number;
  readonly standby?: boolean;
};

/** Mints a token, once. The answer holds its plaintext and is dropped with whatever shows it. */
export const useCreateJoinToken = (): Change<NewJoinToken, CreateJoinTokenOutput> => {
  const api = useApi();
  const onSettled = useInvalidateTokens();
  return useChange({
    run: (input: NewJoinToken, once) => api.joinTokens.create.mutate({ kind: 'cluster', ...input }, once),
    onSettled,
    gcTime: 0,
  });
};

/** Ends a token. */
export const useRevokeJoinToken = (): Change<string, { token: JoinToken }> => {
  const api = useApi();
  const onSettled = useInvalidateTokens();
  return useChange({ run: (id: string, once) => api.joinTokens.revoke.mutate({ id }, once), onSettled });
};

/** For after a change. */
export const useInvalidateTokens = (): (() => Promise<void>) => {
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return async () => {
    await Promise.all([
      queryClient.invalidateQueries(trpc.joinTokens.pathFilter()),
      queryClient.invalidateQueries(trpc.cluster.addReplicaStatus.pathFilter()),
      queryClient.invalidateQueries(trpc.events.list.queryFilter()),
    ]);
  };
};
