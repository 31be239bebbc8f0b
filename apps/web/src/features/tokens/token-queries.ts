'use client';

import type { CreateJoinTokenOutput, JoinToken } from '@quorate/core/api/join-tokens';
import type { PullInState } from '@quorate/core/api/push-join';
import { infiniteQueryOptions, queryOptions, useQueryClient } from '@tanstack/react-query';
import { searchInput } from '../../components/list-search';
import { type ApiClient, useApi } from '../../lib/api-context';
import { queryKeys } from '../../lib/query-keys';
import { type Change, useChange } from '../../lib/use-change';

const PAGE_SIZE = 50;
/** The last word about a join that ended comes by no stream. */
const LAST_JOIN_EVERY_MS = 2_000;

/** The newest join tokens. The live stream marks them out of date when a join moves; opening the page or coming back to it reads them anew. */
export const newestTokensQuery = (api: ApiClient) =>
  queryOptions({
    queryKey: [...queryKeys.joinTokens, 'newest'],
    queryFn: ({ signal }) => api.joinTokens.list.query({ limit: PAGE_SIZE }, { signal }),
  });

/** All join tokens, page after page. */
export const joinTokenPagesQuery = (api: ApiClient, search: string) =>
  infiniteQueryOptions({
    queryKey: [...queryKeys.joinTokens, 'pages', search],
    queryFn: ({ pageParam, signal }) =>
      api.joinTokens.list.query({ limit: PAGE_SIZE, ...searchInput(search), ...(pageParam === null ? {} : { cursor: pageParam }) }, { signal }),
    initialPageParam: null as string | null,
    getNextPageParam: (page) => page.nextCursor,
  });

/** The last join with a token, also after it ended: why it was undone is told nowhere else. */
export const lastJoinQuery = (api: ApiClient, tokenId: string) =>
  queryOptions({
    queryKey: [...queryKeys.joinTokens, 'last-join', tokenId],
    queryFn: ({ signal }): Promise<PullInState> => api.cluster.addReplicaStatus.query({ tokenId }, { signal }),
    refetchInterval: LAST_JOIN_EVERY_MS,
    refetchIntervalInBackground: false,
  });

export type NewJoinToken = { readonly name?: string; readonly ttl: string; readonly maxUses: number; readonly standby?: boolean };

/** Mints a token, once. The answer holds its plaintext and is dropped with whatever shows it. */
export const useCreateJoinToken = (): Change<NewJoinToken, CreateJoinTokenOutput> => {
  const api = useApi();
  const onSettled = useInvalidateTokens();
  return useChange({ run: (input: NewJoinToken, once) => api.joinTokens.create.mutate({ kind: 'cluster', ...input }, once), onSettled, gcTime: 0 });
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
  return async () => {
    await Promise.all([queryKeys.joinTokens, queryKeys.events].map((queryKey) => queryClient.invalidateQueries({ queryKey })));
  };
};
