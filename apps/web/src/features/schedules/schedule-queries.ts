import { searchInput } from '../../components/list-search';
import type { Trpc } from '../../lib/api-context';
import { PAGINATED } from '../../lib/query-options';

const POLL_MS = 5_000;
const PAGE = 200;

/** Every schedule with its next times. */
export const schedulesQuery = (trpc: Trpc, search: string) =>
  trpc.schedules.list.infiniteQueryOptions(
    { limit: PAGE, ...searchInput(search) },
    {
      ...PAGINATED,
      // A search reads all of them.
      refetchInterval: search === '' ? POLL_MS : false,
      refetchIntervalInBackground: false,
    },
  );
