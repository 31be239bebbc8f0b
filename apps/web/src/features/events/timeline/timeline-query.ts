import type { QuorateEvent } from '@quorate/core/events/event';
import { queryOptions } from '@tanstack/react-query';
import type { ApiClient, Trpc } from '../../../lib/api-context';
import { derivedQueryKey } from '../../../lib/query-options';

const TYPES = 'cluster,join,member,learner,leader,replica';
const PAGE_SIZE = 200;
/** The maximum number of pages to load, which limits the cost of opening the timeline. */
const MAX_PAGES = 10;

/** The membership and leadership events, oldest first. */
export type History = {
  readonly events: readonly QuorateEvent[];
  /** The time from which the list is complete, or null if it contains all retained events. */
  readonly knownFromMs: number | null;
};

/**
 * Returns the query options for the timeline's events. The query never becomes stale, because new events arrive through
 * the stream.
 */
export const timelineQuery = (trpc: Trpc, api: ApiClient) =>
  queryOptions({
    queryKey: derivedQueryKey(trpc.events.list.pathKey(), { view: 'timeline' }),
    queryFn: async ({ signal }): Promise<History> => {
      const events: QuorateEvent[] = [];
      let cursor: string | undefined;
      for (let page = 0; page < MAX_PAGES; page += 1) {
        const response = await api.events.list.query({ limit: PAGE_SIZE, type: TYPES, cursor }, { signal });
        events.push(...response.events);
        cursor = response.nextCursor ?? undefined;
        if (cursor === undefined) break;
      }
      const oldest = events.at(-1);
      return {
        events: events.reverse(),
        knownFromMs: cursor === undefined || oldest === undefined ? null : Date.parse(oldest.at),
      };
    },
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 0,
  });
