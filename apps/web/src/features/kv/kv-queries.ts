// Queries for the key-value store page.

import { keepPreviousData, useQueryClient } from '@tanstack/react-query';
import { searchInput } from '../../components/list-search';
import { type Trpc, useTRPC } from '../../lib/api-context';
import { LIVE, PAGINATED } from '../../lib/query-options';

/**
 * Returns the options of the infinite query for the keys with a prefix. `isLocal` reads the serving replica's local
 * copy, which needs no quorum.
 */
export const keyPagesQuery = (
  trpc: Trpc,
  { prefix, search, isLocal }: { readonly prefix: string; readonly search: string; readonly isLocal: boolean },
) =>
  trpc.kv.list.infiniteQueryOptions(
    { prefix, ...searchInput(search), consistency: isLocal ? 'local' : 'confirmed' },
    {
      ...PAGINATED,
      placeholderData: keepPreviousData,
      // A search is not live, because it scans all keys.
      ...(search === '' && LIVE),
    },
  );

/** Returns a function that refetches the keys after a change. */
export const useRefreshKeys = (): (() => Promise<void>) => {
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return () => queryClient.invalidateQueries(trpc.kv.pathFilter());
};
