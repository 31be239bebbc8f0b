import type { QueryClient } from '@tanstack/react-query';
import type { Trpc } from '../../lib/api-context';
import { ABORT_ON_UNMOUNT } from '../../lib/query-options';
import { isOver } from './describe-restore';

/** While replicas change over, each step is news. */
const POLL_RUNNING_MS = 500;
const POLL_MS = 5_000;

/** The newest restore as whichever replica answers knows it, and one that came to nothing since. */
export const restoreStatusQuery = (trpc: Trpc) =>
  trpc.restore.status.queryOptions(undefined, {
    refetchInterval: ({ state }) => (state.data?.restore && !isOver(state.data.restore) ? POLL_RUNNING_MS : POLL_MS),
    // It must be followed to its end also in a tab that nobody looks at.
    refetchIntervalInBackground: true,
  });

/** Every check and what would be lost. */
export const restorePlanQuery = (trpc: Trpc, name: string) =>
  trpc.restore.plan.queryOptions(
    { name },
    {
      ...ABORT_ON_UNMOUNT,
      // What it says is true of one moment: it is asked again by hand.
      staleTime: Number.POSITIVE_INFINITY,
      gcTime: 0,
    },
  );

export const readRestoreAgain = (queryClient: QueryClient, trpc: Trpc): void =>
  void queryClient.invalidateQueries(trpc.restore.status.queryFilter());
