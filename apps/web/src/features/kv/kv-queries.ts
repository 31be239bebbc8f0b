import { infiniteQueryOptions, keepPreviousData, useQueryClient } from '@tanstack/react-query';
import type { ApiClient } from '../../lib/api-context';

const KEY = ['kv'];
const POLL_MS = 3_000;

/** Keys that begin so, page after page. `isLocal`: as the serving replica has them. */
export const keyPagesQuery = ({ kv }: ApiClient, { prefix, isLocal }: { readonly prefix: string; readonly isLocal: boolean }) =>
  infiniteQueryOptions({
    queryKey: [...KEY, prefix, isLocal],
    queryFn: ({ pageParam, signal }) =>
      kv.list.query({ prefix, consistency: isLocal ? 'local' : 'confirmed', ...(pageParam === null ? {} : { cursor: pageParam }) }, { signal }),
    initialPageParam: null as string | null,
    getNextPageParam: (page) => page.nextCursor,
    placeholderData: keepPreviousData,
    refetchInterval: POLL_MS,
    refetchIntervalInBackground: false,
  });

/** For after a change. */
export const useReadKeysAgain = (): (() => Promise<void>) => {
  const queryClient = useQueryClient();
  return () => queryClient.invalidateQueries({ queryKey: KEY });
};
