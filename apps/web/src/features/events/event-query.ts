import type { Trpc } from '../../lib/api-context';

const RECENT_EVENT_COUNT = 8;

/**
 * Returns the query options for the most recent events. The live status stream invalidates the query whenever the
 * cluster changes.
 */
export const recentEventsQuery = (trpc: Trpc) => trpc.events.list.queryOptions({ limit: RECENT_EVENT_COUNT });
