import type { Job } from '@quorate/core/api/jobs';
import type { JobPhase } from '@quorate/core/jobs/phase';
import { type InfiniteData, infiniteQueryOptions, type QueryClient, queryOptions } from '@tanstack/react-query';
import type { ApiClient } from '../../lib/api-context';
import { isOver } from './job-actions';
import type { JobFilter } from './job-filter';

/** How often counts, and what still lives, are asked for while the page can be seen. */
const POLL_MS = 2_000;
/** A job that is over can still be queued again by somebody. */
const POLL_OVER_MS = 10_000;
const PAGE = 100;
/** Failed jobs that are looked through for those of the last day. */
export const FAILED_LOOKED_AT = 50;
const POLL_FAILED_MS = 30_000;

export const jobKeys = {
  all: ['jobs'],
  queues: ['jobs', 'queues'],
  lists: ['jobs', 'list'],
  list: (filter: JobFilter) => ['jobs', 'list', filter],
  job: (id: string) => ['jobs', 'job', id],
  failed: ['jobs', 'failed'],
} as const;

/** Every queue with its counts per phase. */
export const queuesQuery = (api: ApiClient, search = '') =>
  queryOptions({
    queryKey: [...jobKeys.queues, search],
    queryFn: ({ signal }) => api.jobs.queues.query(search === '' ? undefined : { search }, { signal }),
    refetchInterval: POLL_MS,
    refetchIntervalInBackground: false,
  });

/** Jobs page by page. What changes is brought by `useJobList`, which reads the first page anew and leaves the others. */
export const jobListQuery = (api: ApiClient, filter: JobFilter) =>
  infiniteQueryOptions({
    queryKey: jobKeys.list(filter),
    queryFn: ({ pageParam, signal }) => api.jobs.list.query({ limit: PAGE, ...filter, ...(pageParam === null ? {} : { cursor: pageParam }) }, { signal }),
    initialPageParam: null as string | null,
    getNextPageParam: ({ nextCursor }) => nextCursor,
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 0,
  });

/** One job with its attempts; asked for again while it lives. */
export const jobQuery = (api: ApiClient, id: string) =>
  queryOptions({
    queryKey: jobKeys.job(id),
    queryFn: ({ signal }) => api.jobs.show.query({ id }, { signal }),
    refetchInterval: ({ state }) => (state.status === 'error' ? POLL_OVER_MS : state.data && isOver(state.data.phase) ? POLL_OVER_MS : POLL_MS),
    refetchIntervalInBackground: false,
  });

/** The newest failed jobs, for the overview. */
export const newestFailedQuery = (api: ApiClient, { enabled }: { readonly enabled: boolean }) =>
  queryOptions({
    queryKey: jobKeys.failed,
    queryFn: ({ signal }) => api.jobs.list.query({ phase: 'failed' satisfies JobPhase, limit: FAILED_LOOKED_AT }, { signal }),
    refetchInterval: POLL_FAILED_MS,
    refetchIntervalInBackground: false,
    enabled,
  });

type Pages = InfiniteData<{ readonly jobs: readonly Job[]; readonly nextCursor: string | null }>;

/** Shows a job as it is now wherever it is listed, in its place; null: it is gone. */
export const patchJob = (queryClient: QueryClient, id: string, job: Job | null): void => {
  queryClient.setQueriesData<Pages>({ queryKey: jobKeys.lists }, (data) => {
    if (!data?.pages.some(({ jobs }) => jobs.some((one) => one.id === id))) return data;
    const patched = (jobs: readonly Job[]) => (job === null ? jobs.filter((one) => one.id !== id) : jobs.map((one) => (one.id === id ? job : one)));
    return { ...data, pages: data.pages.map((page) => ({ ...page, jobs: patched(page.jobs) })) };
  });
  if (job !== null && queryClient.getQueryData(jobKeys.job(id)) !== job) queryClient.setQueryData(jobKeys.job(id), job);
};

/** Keeps the first page alone: the others are read anew when somebody scrolls there. */
export const keepFirstPage = (queryClient: QueryClient, filter: JobFilter): void => {
  queryClient.setQueryData<Pages>(jobKeys.list(filter), (data) => data && { pages: data.pages.slice(0, 1), pageParams: data.pageParams.slice(0, 1) });
};
