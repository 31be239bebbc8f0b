import type { Trpc } from '../../lib/api-context';

const SHOWN = 5;

/** The newest events. The live stream marks them out of date whenever the cluster changes. */
export const recentEventsQuery = (trpc: Trpc) => trpc.events.list.queryOptions({ limit: SHOWN });
