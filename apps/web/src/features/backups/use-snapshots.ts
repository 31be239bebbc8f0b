import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { useInfiniteQuery } from '@tanstack/react-query';
import { useEffect, useMemo } from 'react';
import { useNow } from '../../components/clock';
import { formatListCount } from '../../components/list-search';
import { type QueryError, useTRPC } from '../../lib/api-context';
import { snapshotsQuery } from './backup-queries';
import { coverageStart } from './coverage';

export type Snapshots = {
  /** The backups loaded so far, newest first, or null until the first response arrives. */
  readonly snapshots: readonly Snapshot[] | null;
  /** The number of backups, formatted for display. */
  readonly count: string | undefined;
  readonly error: QueryError | null;
  readonly isComplete: boolean;
  readonly loadMore: () => void;
  readonly retry: () => void;
};

/**
 * Loads the backup list. Pages are fetched automatically until they cover the 12 weeks of the coverage calendar, and on
 * demand after that.
 */
export const useSnapshots = (search = ''): Snapshots => {
  const query = useInfiniteQuery(snapshotsQuery(useTRPC(), search));
  const startMs = coverageStart(useNow());
  const snapshots = useMemo(() => query.data?.pages.flatMap((page) => page.snapshots) ?? null, [query.data]);
  const oldest = snapshots?.at(-1);
  const needsOlderPage =
    query.hasNextPage &&
    !query.isFetching &&
    !query.isError &&
    oldest !== undefined &&
    Date.parse(oldest.takenAt) >= startMs;
  const { fetchNextPage } = query;
  useEffect(() => {
    if (needsOlderPage) void fetchNextPage();
  }, [needsOlderPage, fetchNextPage]);
  return {
    snapshots,
    count: formatListCount(query.data, { read: snapshots?.length ?? 0, search }),
    error: query.error,
    isComplete: query.data !== undefined && !query.hasNextPage,
    loadMore: () => {
      if (query.hasNextPage && !query.isFetching && !query.isError) void fetchNextPage();
    },
    retry: () => void (query.data ? fetchNextPage() : query.refetch()),
  };
};
