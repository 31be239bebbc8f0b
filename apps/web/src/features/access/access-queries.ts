'use client';

import { infiniteQueryOptions, queryOptions, useQueryClient } from '@tanstack/react-query';
import { searchInput } from '../../components/list-search';
import type { ApiClient } from '../../lib/api-context';
import { queryKeys } from '../../lib/query-keys';

const PAGE_SIZE = 100;
/** No stream carries these lists. */
const POLL_MS = 10_000;
const accessKey = ['access'] as const;
const pages = {
  initialPageParam: null as string | null,
  getNextPageParam: (page: { readonly nextCursor: string | null }) => page.nextCursor,
  refetchInterval: POLL_MS,
  refetchIntervalInBackground: false,
} as const;
const pageOf = (cursor: string | null, search: string) => ({ limit: PAGE_SIZE, ...searchInput(search), ...(cursor === null ? {} : { cursor }) });

/** All users, by name. For administrators. */
export const usersQuery = (api: ApiClient, search: string) =>
  infiniteQueryOptions({
    ...pages,
    queryKey: [...accessKey, 'users', search],
    queryFn: ({ pageParam, signal }) => api.access.users.list.query(pageOf(pageParam, search), { signal }),
  });

/** One user, as it is now. */
export const userQuery = (api: ApiClient, id: string) =>
  queryOptions({ queryKey: [...accessKey, 'user', id], queryFn: ({ signal }) => api.access.users.get.query({ id }, { signal }), staleTime: 0, gcTime: 0 });

/** API tokens: all of them for administrators, else the own ones; newest first. */
export const apiTokensQuery = (api: ApiClient, search: string) =>
  infiniteQueryOptions({
    ...pages,
    queryKey: [...accessKey, 'tokens', search],
    queryFn: ({ pageParam, signal }) => api.access.tokens.list.query(pageOf(pageParam, search), { signal }),
  });

/** Live sessions, newest first. `all` is for administrators. */
export const sessionsQuery = (api: ApiClient, all: boolean, search = '') =>
  infiniteQueryOptions({
    ...pages,
    queryKey: [...accessKey, 'sessions', all ? 'all' : 'own', search],
    queryFn: ({ pageParam, signal }) => api.access.sessions.list.query({ ...pageOf(pageParam, search), all }, { signal }),
  });

/** After any change here: reads all of it anew, the events with it. */
export const useInvalidateAccess = (): (() => Promise<void>) => {
  const queryClient = useQueryClient();
  return async () => {
    await Promise.all([accessKey, queryKeys.events].map((queryKey) => queryClient.invalidateQueries({ queryKey })));
  };
};
