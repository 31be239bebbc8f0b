import { infiniteQueryOptions, keepPreviousData, useQueryClient } from '@tanstack/react-query';
import { searchInput } from '../../components/list-search';
import type { ApiClient } from '../../lib/api-context';

const KEY = ['kv'];
const POLL_MS = 3_000;

/** Keys that begin so, page after page. `isLocal`: as the serving replica has them. */
export const keyPagesQuery = (
  { kv }: ApiClient,
  { prefix, search, isLocal }: { readonly prefix: string; readonly search: string; readonly isLocal: boolean },
) =>
  infiniteQueryOptions({
    queryKey: [...KEY, prefix, search, isLocal],
    queryFn: ({ pageParam, signal }) =>
      kv.list.query(
        { prefix, ...searchInput(search), consistency: isLocal ? 'local' : 'confirmed', ...(pageParam === null ? {} : { cursor: pageParam }) },
        { signal },
      ),
    initialPageParam: null as string | null,
    getNextPageParam: (page) => page.nextCursor,
    placeholderData: keepPreviousData,
    // A search reads all keys.
    refetchInterval: search === '' ? POLL_MS : false,
    refetchIntervalInBackground: false,
  });

/** For after a change. */
export const useReadKeysAgain = (): (() => Promise<void>) => {
  const queryClient = useQueryClient();
  return () => queryClient.invalidateQueries({ queryKey: KEY });
};
