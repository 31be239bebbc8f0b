import type { Trpc } from '../../lib/api-context';
import { ABORT_ON_UNMOUNT } from '../../lib/query-options';

const EVENTS_SHOWN = 20;

/** What removing this member would do, worked out by the daemon. Asked anew each time the dialog opens, and when the cluster changes. */
export const removalPreviewQuery = (trpc: Trpc, memberId: string) =>
  trpc.cluster.previewRemoval.queryOptions({ id: memberId }, { ...ABORT_ON_UNMOUNT, gcTime: 0 });

/** What handing leadership to this member would mean. `useLiveCluster` invalidates it when the cluster changes. */
export const leadershipPreviewQuery = (trpc: Trpc, memberId: string) =>
  trpc.cluster.previewLeadership.queryOptions({ to: memberId }, { ...ABORT_ON_UNMOUNT, gcTime: 0 });

/** The newest events about this member. */
export const memberEventsQuery = (trpc: Trpc, name: string) =>
  trpc.events.list.queryOptions({ limit: EVENTS_SHOWN, subject: name });

/** Whether the cluster can do without this member now. */
export const safetyQuery = (trpc: Trpc, memberId: string) =>
  trpc.cluster.rebootSafe.queryOptions(
    { id: memberId },
    {
      ...ABORT_ON_UNMOUNT,
      refetchInterval: 3_000,
      gcTime: 0,
    },
  );
