'use client';

import type { Job } from '@quorate/core/api/jobs';
import { useInfiniteQuery, useQuery, useQueryClient } from '@tanstack/react-query';
import { useCallback, useEffect, useMemo, useRef, useState } from 'react';
import { type ReadOn, useReadOn } from '../../components/read-on';
import { type QueryError, useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { type QueryChanges, useAddressQuery } from '../../lib/use-address-query';
import { type JobFilter, NO_FILTER, readJobFilter } from './job-filter';
import { jobListQuery, keepFirstPage, queuesQuery } from './job-queries';
import { aliveOf, countsSignature, type PhaseCounts, sumCounts } from './queue-sums';

export type JobList = {
  readonly filter: JobFilter;
  readonly changeFilter: (changes: QueryChanges) => void;
  readonly query: {
    readonly isPending: boolean;
    readonly isError: boolean;
    readonly error: QueryError | null;
    readonly hasNextPage: boolean;
  };
  readonly jobs: readonly Job[];
  /** Of all queues, or of the one that is chosen; null before the first answer. */
  readonly counts: PhaseCounts | null;
  /** The list stands still: the reader paused it, or reads further down. */
  readonly isHeld: boolean;
  readonly isPaused: boolean;
  /** Something changed since the list was read. */
  readonly isBehind: boolean;
  readonly pause: () => void;
  /** Goes to the top, and on. */
  readonly showNew: () => void;
  readonly readOn: ReadOn;
  /** Reads the list anew, also while it is held. */
  readonly refresh: () => void;
  readonly readAgain: () => void;
  readonly onTopChange: (isAtTop: boolean) => void;
  /** Another one begins another list, at its top. */
  readonly listKey: string;
};

/**
 * The jobs page by page, narrowed by the address. At its top the list is live: whenever the counts moved, or something runs, the first page is read
 * anew. Further down it stands still, so that nothing jumps under the reader.
 */
export const useJobList = (): JobList => {
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const [address, changeFilter] = useAddressQuery();
  const search = Object.keys(NO_FILTER)
    .map((name) => address.get(name) ?? '')
    .join(' ');
  // biome-ignore lint/correctness/useExhaustiveDependencies: the address also holds what does not narrow the list
  const filter = useMemo(() => readJobFilter(address), [search]);
  const query = useInfiniteQuery(jobListQuery(trpc, filter));
  const queues = useQuery(queuesQuery(trpc));
  const counts = useMemo(
    () => (queues.data ? sumCounts(queues.data.queues, filter.queue) : null),
    [queues.data, filter.queue],
  );
  const signature = counts === null ? '' : countsSignature(counts);

  const [isPaused, setIsPaused] = useState(false);
  const [isScrolled, setIsScrolled] = useState(false);
  const [turn, setTurn] = useState(0);
  // A search may have gone far back for what it shows.
  const isHeld = isPaused || isScrolled || filter.search !== undefined;
  const readAt = useRef(signature);
  const { refetch, isFetching } = query;
  // biome-ignore lint/correctness/useExhaustiveDependencies: another filter is read anew, and so is the first
  useEffect(() => {
    if (filter.search !== undefined) readAt.current = signature;
  }, [filter, counts === null]);
  const refresh = useCallback(() => {
    readAt.current = signature;
    keepFirstPage(queryClient, trpc, filter);
    void refetch();
  }, [queryClient, trpc, filter, refetch, signature]);
  const isMoving = counts !== null && aliveOf(counts) > 0;
  // With each answer about the counts.
  // biome-ignore lint/correctness/useExhaustiveDependencies: `dataUpdatedAt` is the beat
  useEffect(() => {
    if (isHeld || isFetching || (!isMoving && signature === readAt.current)) return;
    refresh();
  }, [queues.dataUpdatedAt, isHeld]);

  const jobs = useMemo(() => onlyOnce(query.data?.pages.flatMap((page) => page.jobs) ?? []), [query.data]);
  const isCursorExpired = query.error !== null && readFailure(query.error).code === 'CURSOR_EXPIRED';
  return {
    filter,
    changeFilter,
    query,
    jobs,
    counts,
    isHeld,
    isPaused,
    isBehind: isHeld && signature !== readAt.current,
    pause: () => setIsPaused(true),
    showNew: () => {
      setIsPaused(false);
      setIsScrolled(false);
      setTurn(turn + 1);
      refresh();
    },
    readOn: useReadOn(query, { sizes: query.data?.pages.map((page) => page.jobs.length) ?? [], listKey: search }),
    refresh,
    readAgain: () => void (query.data && !isCursorExpired ? query.fetchNextPage() : query.refetch()),
    onTopChange: useCallback((isAtTop: boolean) => setIsScrolled(!isAtTop), []),
    listKey: `${search} ${turn}`,
  };
};

/** A 0.3.2 replica lists a job twice if the job changes its phase between two pages. */
const onlyOnce = (jobs: readonly Job[]): readonly Job[] => {
  const seen = new Set<string>();
  return jobs.filter(({ id }) => !seen.has(id) && seen.add(id));
};
