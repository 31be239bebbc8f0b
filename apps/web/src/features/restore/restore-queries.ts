// TanStack Query options for the status and the plan of a full cluster restore.

import { isRestoreInProgress } from '@quorate/core/cluster-restore/restore/operation';
import type { QueryClient } from '@tanstack/react-query';
import type { Trpc } from '../../lib/api-context';
import { ABORT_ON_UNMOUNT, LIVE } from '../../lib/query-options';

/** A running restore is polled, because it restarts the replicas and ends their streams. */
const POLL_RUNNING_MS = 500;

/** Follows the latest restore as known to the responding replica, and any request that was rejected after it. */
export const restoreStatusQuery = (trpc: Trpc) =>
  trpc.restore.status.queryOptions(undefined, {
    ...LIVE,
    refetchInterval: ({ state }) =>
      state.data?.restore && isRestoreInProgress(state.data.restore) ? POLL_RUNNING_MS : false,
    // A restore must be tracked to its end, even in a background tab.
    refetchIntervalInBackground: true,
  });

/** Creates the plan for restoring the backup `name`, with all checks and the records that would be lost. */
export const restorePlanQuery = (trpc: Trpc, name: string) =>
  trpc.restore.plan.queryOptions(
    { name },
    {
      ...ABORT_ON_UNMOUNT,
      // The plan is a point-in-time result that only the user refreshes.
      staleTime: Number.POSITIVE_INFINITY,
      gcTime: 0,
    },
  );

/** Lists the changes that undoing the restore `id` would cause. */
export const undoPlanQuery = (trpc: Trpc, id: string) =>
  trpc.restore.planUndo.queryOptions({ id }, { ...ABORT_ON_UNMOUNT, staleTime: Number.POSITIVE_INFINITY, gcTime: 0 });

/** Refetches the restore status. */
export const invalidateRestoreStatus = (queryClient: QueryClient, trpc: Trpc): void =>
  void queryClient.invalidateQueries(trpc.restore.status.queryFilter());
