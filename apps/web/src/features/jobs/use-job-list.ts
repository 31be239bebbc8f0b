import type { Job } from '@quorate/core/api/jobs';
import { useInfiniteQuery, useQuery, useQueryClient } from '@tanstack/react-query';
import { useCallback, useEffect, useMemo, useRef, useState } from 'react';
import { type InfiniteScroll, useInfiniteScroll } from '../../components/infinite-scroll';
import { useSearch } from '../../components/list-search';
import { type QueryError, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { useProjectOptions } from '../../lib/project-context';
import { LIVE } from '../../lib/query-options';
import { type QueryChanges, useQueryParams } from '../../lib/use-query-params';
import { type JobFilter, NO_JOB_FILTER, readJobFilter } from './job-filter';
import { jobListQuery, keepFirstPage, queuesQuery } from './job-queries';
import { countsSignature, type PhaseCounts, sumCounts } from './queue-sums';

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
  /** The job counts of the selected queue or of all queues, or null until the first response arrives. */
  readonly counts: PhaseCounts | null;
  /** The project that the list is limited to. The counts always cover all projects. */
  readonly project: string | undefined;
  /** True if the list is not updating, because the user has paused it, scrolled down or entered a search. */
  readonly isFrozen: boolean;
  readonly isPaused: boolean;
  /** True if the list is frozen and the counts have changed since it was loaded. */
  readonly hasUpdates: boolean;
  readonly pause: () => void;
  /** Scrolls to the top and resumes live updates. */
  readonly showLatest: () => void;
  readonly infiniteScroll: InfiniteScroll;
  /** Refetches the list, even while it is frozen. */
  readonly refresh: () => void;
  readonly retry: () => void;
  readonly onTopChange: (isAtTop: boolean) => void;
  /** The React key of the list. A new key remounts the list, which resets it to the top. */
  readonly listKey: string;
};

/**
 * Loads the job list page by page, with the filter from the URL.
 *
 * While the list is scrolled to the top, its first page is live.
 * When the user scrolls down, the list freezes so that rows do not move.
 */
export const useJobList = (): JobList => {
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const [allParams, changeFilter] = useQueryParams();
  // The search text may belong to another section of the page.
  const searchParams = new URLSearchParams({ ...Object.fromEntries(allParams), search: useSearch() });
  const filterKey = Object.keys(NO_JOB_FILTER)
    .map((name) => searchParams.get(name) ?? '')
    .join(' ');
  // biome-ignore lint/correctness/useExhaustiveDependencies: the URL also has parameters that are not filters
  const filter = useMemo(() => readJobFilter(searchParams), [filterKey]);
  const projectOptions = useProjectOptions();
  const [isPaused, setIsPaused] = useState(false);
  const [isScrolled, setIsScrolled] = useState(false);
  const [resetCount, setResetCount] = useState(0);
  // A search also freezes the list, because it may have scanned many pages to find its results.
  const isFrozen = isPaused || isScrolled || filter.search !== undefined;
  const query = useInfiniteQuery({ ...jobListQuery(trpc, filter, projectOptions), ...(!isFrozen && LIVE) });
  const queues = useQuery(queuesQuery(trpc));
  const counts = useMemo(
    () => (queues.data ? sumCounts(queues.data.queues, filter.queue) : null),
    [queues.data, filter.queue],
  );
  const signature = counts === null ? '' : countsSignature(counts);

  const loadedSignature = useRef(signature);
  const { refetch } = query;
  // biome-ignore lint/correctness/useExhaustiveDependencies: runs only for a new filter and for the first counts
  useEffect(() => {
    if (filter.search !== undefined) loadedSignature.current = signature;
  }, [filter, counts === null]);
  const refresh = useCallback(() => {
    loadedSignature.current = signature;
    keepFirstPage(queryClient, trpc, filter);
    void refetch();
  }, [queryClient, trpc, filter, refetch, signature]);
  useEffect(() => {
    if (!isFrozen) loadedSignature.current = signature;
  }, [isFrozen, signature]);
  // biome-ignore lint/correctness/useExhaustiveDependencies: runs only when the list starts to update again
  useEffect(() => {
    if (!isFrozen) keepFirstPage(queryClient, trpc, filter);
  }, [isFrozen]);

  const jobs = useMemo(() => deduplicateJobs(query.data?.pages.flatMap((page) => page.jobs) ?? []), [query.data]);
  const isCursorExpired = query.error !== null && toApiFailure(query.error).code === 'CURSOR_EXPIRED';
  return {
    filter,
    changeFilter,
    query,
    jobs,
    counts,
    project: projectOptions.trpc.context.project,
    isFrozen,
    isPaused,
    hasUpdates: isFrozen && signature !== loadedSignature.current,
    pause: () => setIsPaused(true),
    showLatest: () => {
      setIsPaused(false);
      setIsScrolled(false);
      setResetCount(resetCount + 1);
      refresh();
    },
    infiniteScroll: useInfiniteScroll(query, {
      sizes: query.data?.pages.map((page) => page.jobs.length) ?? [],
      listKey: filterKey,
    }),
    refresh,
    retry: () => void (query.data && !isCursorExpired ? query.fetchNextPage() : query.refetch()),
    onTopChange: useCallback((isAtTop: boolean) => setIsScrolled(!isAtTop), []),
    listKey: `${filterKey} ${resetCount}`,
  };
};

/** Keeps the first row of each job, because the pages are separate responses and rows are keyed by the job's ID. */
const deduplicateJobs = (jobs: readonly Job[]): readonly Job[] => {
  const seen = new Set<string>();
  return jobs.filter(({ id }) => !seen.has(id) && seen.add(id));
};
