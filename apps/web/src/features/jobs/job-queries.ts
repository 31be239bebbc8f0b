import type { Job } from '@quorate/core/api/jobs';
import type { JobPhase } from '@quorate/core/jobs/phase';
import { isJobOver } from '@quorate/core/jobs/phase';
import type { InfiniteData, QueryClient } from '@tanstack/react-query';
import type { Trpc } from '../../lib/api-context';
import { ABORT_ON_UNMOUNT, PAGINATED } from '../../lib/query-options';
import type { JobFilter } from './job-filter';

/** How often counts, and what still lives, are asked for while the page can be seen. */
const POLL_MS = 2_000;
/** A job that is over can still be queued again by somebody. */
const POLL_OVER_MS = 10_000;
const PAGE = 100;
/** Failed jobs that are looked through for those of the last day. */
export const FAILED_LOOKED_AT = 50;
const POLL_FAILED_MS = 30_000;

const jobListInput = (filter: JobFilter) => ({ limit: PAGE, ...filter });

/** Every queue with its counts per phase. */
export const queuesQuery = (trpc: Trpc, search = '') =>
  trpc.jobs.queues.queryOptions(search === '' ? undefined : { search }, {
    ...ABORT_ON_UNMOUNT,
    refetchInterval: POLL_MS,
    refetchIntervalInBackground: false,
  });

/** Jobs page by page. What changes is brought by `useJobList`, which reads the first page anew and leaves the others. */
export const jobListQuery = (trpc: Trpc, filter: JobFilter) =>
  trpc.jobs.list.infiniteQueryOptions(jobListInput(filter), {
    ...PAGINATED,
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 0,
  });

/** One job with its attempts; asked for again while it lives. */
export const jobQuery = (trpc: Trpc, id: string) =>
  trpc.jobs.show.queryOptions(
    { id },
    {
      refetchInterval: ({ state }) =>
        state.status === 'error' ? POLL_OVER_MS : state.data && isJobOver(state.data.phase) ? POLL_OVER_MS : POLL_MS,
      refetchIntervalInBackground: false,
    },
  );

/** The newest failed jobs, for the overview. */
export const newestFailedQuery = (trpc: Trpc, { enabled }: { readonly enabled: boolean }) =>
  trpc.jobs.list.queryOptions(
    { phase: 'failed' satisfies JobPhase, limit: FAILED_LOOKED_AT },
    {
      refetchInterval: POLL_FAILED_MS,
      refetchIntervalInBackground: false,
      enabled,
    },
  );

type Pages = InfiniteData<{ readonly jobs: readonly Job[]; readonly nextCursor: string | null }>;

/** Shows a job as it is now wherever it is listed, in its place; null: it is gone. */
export const patchJob = (
  queryClient: QueryClient,
  trpc: Trpc,
  { id, job }: { readonly id: string; readonly job: Job | null },
): void => {
  queryClient.setQueriesData<Pages>(trpc.jobs.list.infiniteQueryFilter(), (data) => {
    if (!data?.pages.some(({ jobs }) => jobs.some((one) => one.id === id))) return data;
    const patched = (jobs: readonly Job[]) =>
      job === null ? jobs.filter((one) => one.id !== id) : jobs.map((one) => (one.id === id ? job : one));
    return { ...data, pages: data.pages.map((page) => ({ ...page, jobs: patched(page.jobs) })) };
  });
  const jobKey = trpc.jobs.show.queryKey({ id });
  if (job !== null && queryClient.getQueryData(jobKey) !== job) queryClient.setQueryData(jobKey, job);
};

/** Keeps the first page alone: the others are read anew when somebody scrolls there. */
export const keepFirstPage = (queryClient: QueryClient, trpc: Trpc, filter: JobFilter): void => {
  queryClient.setQueryData(
    trpc.jobs.list.infiniteQueryKey(jobListInput(filter)),
    (data) => data && { pages: data.pages.slice(0, 1), pageParams: data.pageParams.slice(0, 1) },
  );
};
