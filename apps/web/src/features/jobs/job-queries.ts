// TanStack Query options and cache helpers for jobs and queues.

import type { Job } from '@quorate/core/api/jobs';
import type { InfiniteData, QueryClient } from '@tanstack/react-query';
import type { Trpc } from '../../lib/api-context';
import type { ProjectOptions } from '../../lib/project-context';
import { ABORT_ON_UNMOUNT, LIVE, PAGINATED } from '../../lib/query-options';
import type { JobFilter } from './job-filter';

const PAGE_SIZE = 100;

const jobListInput = (filter: JobFilter) => ({ limit: PAGE_SIZE, ...filter });

/** Follows all queues with their job counts by phase. */
export const queuesQuery = (trpc: Trpc, search = '') =>
  trpc.jobs.queues.queryOptions(search === '' ? undefined : { search }, {
    ...ABORT_ON_UNMOUNT,
    ...LIVE,
  });

/** Lists jobs page by page. `useJobList` decides when the list is live. */
export const jobListQuery = (trpc: Trpc, filter: JobFilter, projectOptions: ProjectOptions) =>
  trpc.jobs.list.infiniteQueryOptions(jobListInput(filter), {
    ...PAGINATED,
    ...projectOptions,
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 0,
  });

/** Follows one job with its attempts. */
export const jobQuery = (trpc: Trpc, id: string) => trpc.jobs.show.queryOptions({ id }, LIVE);

type Pages = InfiniteData<{ readonly jobs: readonly Job[]; readonly nextCursor: string | null }>;

/**
 * Updates a job in place in all cached lists and in its own query. If `job` is null, removes the job from the lists.
 */
export const patchJob = (
  queryClient: QueryClient,
  trpc: Trpc,
  { id, job }: { readonly id: string; readonly job: Job | null },
): void => {
  queryClient.setQueriesData<Pages>(trpc.jobs.list.infiniteQueryFilter(), (data) => {
    if (!data?.pages.some(({ jobs }) => jobs.some((listedJob) => listedJob.id === id))) return data;
    const patchJobs = (jobs: readonly Job[]) =>
      job === null
        ? jobs.filter((listedJob) => listedJob.id !== id)
        : jobs.map((listedJob) => (listedJob.id === id ? job : listedJob));
    return { ...data, pages: data.pages.map((page) => ({ ...page, jobs: patchJobs(page.jobs) })) };
  });
  const jobKey = trpc.jobs.show.queryKey({ id });
  if (job !== null && queryClient.getQueryData(jobKey) !== job) queryClient.setQueryData(jobKey, job);
};

/**
 * Drops all cached pages except the first, so that a refetch loads only one page. The other pages are loaded again on
 * scroll.
 */
export const keepFirstPage = (queryClient: QueryClient, trpc: Trpc, filter: JobFilter): void => {
  // A filter also finds the list of a project, whose key has its own hash function.
  queryClient.setQueriesData<Pages>(
    trpc.jobs.list.infiniteQueryFilter(jobListInput(filter)),
    (data) => data && { pages: data.pages.slice(0, 1), pageParams: data.pageParams.slice(0, 1) },
  );
};
