import type { QuorateEvent } from '@quorate/core/events/event';
import { queryOptions } from '@tanstack/react-query';
import type { ApiClient, Trpc } from '../../../lib/api-context';
import { derivedQueryKey } from '../../../lib/query-options';

const TYPES = 'cluster,join,member,learner,leader,replica';
const PAGE = 200;
/** Together with the page: how much one look back may cost. */
const PAGES = 10;

/** Events of membership and leadership, oldest first, and from when on they are all known. */
export type History = {
  readonly events: readonly QuorateEvent[] /** Null: from the beginning of what is kept. */;
  readonly knownFromMs: number | null;
};

/** What the timeline is drawn from. New events are added by the stream. */
export const timelineQuery = (trpc: Trpc, api: ApiClient) =>
  queryOptions({
    queryKey: derivedQueryKey(trpc.events.list.pathKey(), { view: 'timeline' }),
    queryFn: async ({ signal }): Promise<History> => {
      const events: QuorateEvent[] = [];
      let cursor: string | undefined;
      for (let page = 0; page < PAGES; page += 1) {
        const answer = await api.events.list.query({ limit: PAGE, type: TYPES, cursor }, { signal });
        events.push(...answer.events);
        cursor = answer.nextCursor ?? undefined;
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
