'use client';

import { useQueryClient } from '@tanstack/react-query';
import { searchInput } from '../../components/list-search';
import { type Trpc, useTRPC } from '../../lib/api-context';
import { ABORT_ON_UNMOUNT, PAGINATED } from '../../lib/query-options';

const PAGE_SIZE = 100;
/** No stream carries these lists. */
const POLL_MS = 10_000;
const pages = { ...PAGINATED, refetchInterval: POLL_MS };
const pageOf = (search: string) => ({ limit: PAGE_SIZE, ...searchInput(search) });

/** All users, by name. For administrators. */
export const usersQuery = (trpc: Trpc, search: string) =>
  trpc.access.users.list.infiniteQueryOptions(pageOf(search), pages);

/** One user, as it is now. */
export const userQuery = (trpc: Trpc, id: string) =>
  trpc.access.users.get.queryOptions({ id }, { ...ABORT_ON_UNMOUNT, staleTime: 0, gcTime: 0 });

/** API tokens: all of them for administrators, else the own ones; newest first. */
export const apiTokensQuery = (trpc: Trpc, search: string) =>
  trpc.access.tokens.list.infiniteQueryOptions(pageOf(search), pages);

/** Live sessions, newest first. `all` is for administrators. */
export const sessionsQuery = (trpc: Trpc, all: boolean, search = '') =>
  trpc.access.sessions.list.infiniteQueryOptions({ ...pageOf(search), all }, pages);

/** After any change here: reads all of it anew, the events with it. */
export const useInvalidateAccess = (): (() => Promise<void>) => {
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return async () => {
    await Promise.all([
      queryClient.invalidateQueries(trpc.access.pathFilter()),
      queryClient.invalidateQueries(trpc.events.list.queryFilter()),
    ]);
  };
};
