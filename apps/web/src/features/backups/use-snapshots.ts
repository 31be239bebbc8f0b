'use client';

import type { Snapshot } from '@quorate/core/api/backups';
import { useInfiniteQuery } from '@tanstack/react-query';
import { useEffect, useMemo } from 'react';
import { useNow } from '../../components/clock';
import { countWords } from '../../components/list-search';
import { type QueryError, useTRPC } from '../../lib/api-context';
import { snapshotsQuery } from './backup-queries';
import { coverageStart } from './coverage';

export type Snapshots = {
  /** Newest first, as far as they were read; null before the first answer. */
  readonly snapshots: readonly Snapshot[] | null;
  /** How many there are, in words. */
  readonly count: string | undefined;
  readonly error: QueryError | null;
  readonly isComplete: boolean;
  readonly readMore: () => void;
  readonly readAgain: () => void;
};

/** Snapshots as far as anybody looked: at least those of the calendar. */
export const useSnapshots = (search = ''): Snapshots => {
  const query = useInfiniteQuery(snapshotsQuery(useTRPC(), search));
  const startMs = coverageStart(useNow());
  const snapshots = useMemo(() => query.data?.pages.flatMap((page) => page.snapshots) ?? null, [query.data]);
  const oldest = snapshots?.at(-1);
  const isWanting =
    query.hasNextPage &&
    !query.isFetching &&
    !query.isError &&
    oldest !== undefined &&
    Date.parse(oldest.takenAt) >= startMs;
  const { fetchNextPage } = query;
  useEffect(() => {
    if (isWanting) void fetchNextPage();
  }, [isWanting, fetchNextPage]);
  return {
    snapshots,
    count: countWords(query.data, { read: snapshots?.length ?? 0, search }),
    error: query.error,
    isComplete: query.data !== undefined && !query.hasNextPage,
    readMore: () => {
      if (query.hasNextPage && !query.isFetching && !query.isError) void fetchNextPage();
    },
    readAgain: () => void (query.data ? fetchNextPage() : query.refetch()),
  };
};
