import { searchInput } from '../../components/list-search';
import type { Trpc } from '../../lib/api-context';
import { LIVE, PAGINATED } from '../../lib/query-options';

const PAGE_SIZE = 200;

/** Lists the schedules with their next run times, page by page. */
export const schedulesQuery = (trpc: Trpc, search: string) =>
  trpc.schedules.list.infiniteQueryOptions(
    { limit: PAGE_SIZE, ...searchInput(search) },
    {
      ...PAGINATED,
      // Search results are not live, because a search reads every schedule.
      ...(search === '' && LIVE),
    },
  );
