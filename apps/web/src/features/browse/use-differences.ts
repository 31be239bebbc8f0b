import { useInfiniteQuery, useQueryClient } from '@tanstack/react-query';
import { useEffect, useMemo, useState } from 'react';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import type { BrowseParams } from './browse-params';
import { diffQuery } from './browse-queries';
import { sumDifferences } from './difference-sums';

/** The maximum number of differences that the dashboard loads. The CLI can export all of them. */
export const MAX_DIFFERENCES = 20_000;

export type Differences = ReturnType<typeof useDifferences>;

/**
 * Loads the differences of a backup comparison page by page as the user scrolls. `loadAll` fetches the remaining pages,
 * so that the totals are complete.
 */
export const useDifferences = (params: BrowseParams) => {
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const options = diffQuery(trpc, params);
  const query = useInfiniteQuery(options);
  const { hasNextPage, isFetching, isError, error, fetchNextPage, data } = query;
  // "Compare all" is tied to this key, so that it does not carry over to a different comparison.
  const comparisonKey = JSON.stringify(options.queryKey);
  const [loadAllKey, setLoadAllKey] = useState<string | null>(null);
  const differences = useMemo(() => data?.pages.flatMap((page) => page.differences) ?? [], [data]);
  const sums = useMemo(() => sumDifferences(differences), [differences]);
  const isAtLimit = differences.length >= MAX_DIFFERENCES;
  const isLoadingAll = loadAllKey === comparisonKey && hasNextPage && !isError && !isAtLimit;
  useEffect(() => {
    if (isLoadingAll && !isFetching) void fetchNextPage();
  }, [isLoadingAll, isFetching, fetchNextPage]);
  return {
    differences,
    sums,
    sides: data?.pages[0] ?? null,
    searched: data?.pages.reduce((sum, page) => sum + page.searched, 0) ?? 0,
    error,
    isFetching,
    isAtLimit,
    isLoadingAll,
    isComplete: data !== undefined && !hasNextPage,
    loadMore: () => {
      if (hasNextPage && !isFetching && !isError && !isAtLimit) void fetchNextPage();
    },
    loadAll: () => setLoadAllKey(comparisonKey),
    stop: () => setLoadAllKey(null),
    /** Restarts from the first page, using the current revision of the live data. */
    restart: () => void queryClient.resetQueries({ queryKey: options.queryKey, exact: true }),
    /** Resumes after an error. If etcd has compacted the comparison's revision, restarts instead. */
    retry: () => {
      if (data && error && toApiFailure(error).code !== 'STALE_EDIT') void fetchNextPage();
      else void queryClient.resetQueries({ queryKey: options.queryKey, exact: true });
    },
  };
};
