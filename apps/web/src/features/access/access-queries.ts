// TanStack Query options for the users, API tokens and sessions on the Access control page.

import { type QueryFilters, useQueryClient } from '@tanstack/react-query';
import { searchInput } from '../../components/list-search';
import { type Trpc, useTRPC } from '../../lib/api-context';
import { ABORT_ON_UNMOUNT, LIVE, PAGINATED } from '../../lib/query-options';

const PAGE_SIZE = 100;
const listOptions = { ...PAGINATED, ...LIVE };
const toListInput = (search: string) => ({ limit: PAGE_SIZE, ...searchInput(search) });

/** Lists all users, sorted by name. Requires the admin role. */
export const usersQuery = (trpc: Trpc, search: string) =>
  trpc.access.users.list.infiniteQueryOptions(toListInput(search), listOptions);

/** Reads the current version of one user. The result is never cached. */
export const userQuery = (trpc: Trpc, id: string) =>
  trpc.access.users.get.queryOptions({ id }, { ...ABORT_ON_UNMOUNT, staleTime: 0, gcTime: 0 });

/** Lists API tokens, newest first. Administrators see all tokens, and other users see only their own. */
export const apiTokensQuery = (trpc: Trpc, search: string) =>
  trpc.access.tokens.list.infiniteQueryOptions(toListInput(search), listOptions);

/** Lists active sessions, newest first. `all` includes other users' sessions and requires the admin role. */
export const sessionsQuery = (trpc: Trpc, all: boolean, search = '') =>
  trpc.access.sessions.list.infiniteQueryOptions({ ...toListInput(search), all }, listOptions);

/** Returns a function that refetches all access queries and the event list. Call it after any access change. */
export const useInvalidateAccess = (): (() => Promise<void>) => {
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return async () => {
    await Promise.all(accessFilters(trpc).map((filter) => queryClient.invalidateQueries(filter)));
  };
};

/** Selects the queries that a change to a user, a session or an API token affects. */
export const accessFilters = (trpc: Trpc): QueryFilters[] => [trpc.access.pathFilter(), trpc.events.list.queryFilter()];
