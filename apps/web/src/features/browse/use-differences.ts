'use client';

import { useInfiniteQuery, useQueryClient } from '@tanstack/react-query';
import { useEffect, useMemo, useState } from 'react';
import { useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import type { BrowseAddress } from './browse-address';
import { diffQuery } from './browse-queries';
import { sumDifferences } from './difference-sums';

/** More than this nobody reads here: the command writes all of them to a file. */
export const MOST_DIFFERENCES = 20_000;

export type Differences = ReturnType<typeof useDifferences>;

/** What is different, page by page, as far as anybody scrolls; or to the end, when somebody asks for the sums. */
export const useDifferences = (at: BrowseAddress) => {
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const options = diffQuery(trpc, at);
  const query = useInfiniteQuery(options);
  const { hasNextPage, isFetching, isError, error, fetchNextPage, data } = query;
  // Of another comparison it is another wish.
  const own = JSON.stringify(options.queryKey);
  const [wholeOf, setWholeOf] = useState<string | null>(null);
  const differences = useMemo(() => data?.pages.flatMap((page) => page.differences) ?? [], [data]);
  const sums = useMemo(() => sumDifferences(differences), [differences]);
  const isFull = differences.length >= MOST_DIFFERENCES;
  const isReadingAll = wholeOf === own && hasNextPage && !isError && !isFull;
  useEffect(() => {
    if (isReadingAll && !isFetching) void fetchNextPage();
  }, [isReadingAll, isFetching, fetchNextPage]);
  return {
    differences,
    sums,
    sides: data?.pages[0] ?? null,
    searched: data?.pages.reduce((sum, page) => sum + page.searched, 0) ?? 0,
    error,
    isFetching,
    isFull,
    isReadingAll,
    isOver: data !== undefined && !hasNextPage,
    readMore: () => {
      if (hasNextPage && !isFetching && !isError && !isFull) void fetchNextPage();
    },
    readAll: () => setWholeOf(own),
    stop: () => setWholeOf(null),
    /** From the first page, and of the live store as it is now. */
    beginAgain: () => void queryClient.resetQueries({ queryKey: options.queryKey, exact: true }),
    /** Goes on where it broke off; what the store has forgotten is begun again. */
    readAgain: () => {
      if (data && error && readFailure(error).code !== 'STALE_EDIT') void fetchNextPage();
      else void queryClient.resetQueries({ queryKey: options.queryKey, exact: true });
    },
  };
};
