import type { EventFilter } from '@quorate/core/events/event-filter';
import type { Trpc } from '../../lib/api-context';
import type { ProjectOptions } from '../../lib/project-context';
import { PAGINATED } from '../../lib/query-options';

const PAGE_SIZE = 200;

/** The event log, page by page. The pages never become stale, because new events arrive through the stream. */
export const eventLogQuery = (trpc: Trpc, filter: EventFilter, projectOptions: ProjectOptions) =>
  trpc.events.list.infiniteQueryOptions(
    { limit: PAGE_SIZE, ...filter },
    {
      ...PAGINATED,
      ...projectOptions,
      staleTime: Number.POSITIVE_INFINITY,
      gcTime: 0,
    },
  );
