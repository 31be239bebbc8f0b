import { keepPreviousData, useQueryClient } from '@tanstack/react-query';
import { searchInput } from '../../components/list-search';
import { type Trpc, useTRPC } from '../../lib/api-context';
import { PAGINATED } from '../../lib/query-options';

const POLL_MS = 3_000;

/** Keys that begin so, page after page. `isLocal`: as the serving replica has them. */
export const keyPagesQuery = (
  trpc: Trpc,
  { prefix, search, isLocal }: { readonly prefix: string; readonly search: string; readonly isLocal: boolean },
) =>
  trpc.kv.list.infiniteQueryOptions(
    { prefix, ...searchInput(search), consistency: isLocal ? 'local' : 'confirmed' },
    {
      ...PAGINATED,
      placeholderData: keepPreviousData,
      // A search reads all keys.
      refetchInterval: search === '' ? POLL_MS : false,
      refetchIntervalInBackground: false,
    },
  );

/** For after a change. */
export const useReadKeysAgain = (): (() => Promise<void>) => {
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return () => queryClient.invalidateQueries(trpc.kv.pathFilter());
};
