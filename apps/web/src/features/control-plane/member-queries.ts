// React Query options for the dialogs and the details drawer on the Replicas page.

import type { Trpc } from '../../lib/api-context';
import { ABORT_ON_UNMOUNT, LIVE } from '../../lib/query-options';

const EVENT_LIMIT = 20;

/**
 * Queries the daemon's preview of removing a member. The result is not cached after the dialog closes, and is fetched
 * again when the cluster changes.
 */
export const removalPreviewQuery = (trpc: Trpc, memberId: string) =>
  trpc.cluster.previewRemoval.queryOptions({ id: memberId }, { ...ABORT_ON_UNMOUNT, gcTime: 0 });

/** Queries the preview of a leadership transfer. `useLiveCluster` invalidates it when the cluster changes. */
export const leadershipPreviewQuery = (trpc: Trpc, memberId: string) =>
  trpc.cluster.previewLeadership.queryOptions({ to: memberId }, { ...ABORT_ON_UNMOUNT, gcTime: 0 });

/** Queries the most recent events of a replica. */
export const memberEventsQuery = (trpc: Trpc, name: string) =>
  trpc.events.list.queryOptions({ limit: EVENT_LIMIT, subject: name });

/** Queries whether the member's host can be rebooted, which includes the VMs that run there. */
export const rebootSafetyQuery = (trpc: Trpc, memberId: string) =>
  trpc.cluster.rebootSafe.queryOptions({ id: memberId }, { ...ABORT_ON_UNMOUNT, gcTime: 0 });

/** Follows whether the cluster can tolerate a restart of the member now. */
export const restartSafetyQuery = (trpc: Trpc, memberId: string) =>
  trpc.cluster.rebootSafe.queryOptions(
    { id: memberId, daemonOnly: true },
    {
      ...ABORT_ON_UNMOUNT,
      ...LIVE,
      gcTime: 0,
    },
  );
