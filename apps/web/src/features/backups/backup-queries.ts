import type { Job } from '@quorate/core/api/jobs';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { type QueryClient, queryOptions } from '@tanstack/react-query';
import { searchInput } from '../../components/list-search';
import type { ApiClient, Trpc } from '../../lib/api-context';
import { derivedQueryKey, PAGINATED } from '../../lib/query-options';

const POLL_STATUS_MS = 5_000;
const POLL_LIST_MS = 10_000;
/** Rows that were read page by page are read anew all together. */
const POLL_LONG_LIST_MS = 60_000;
const POLL_OPERATIONS_MS = 2_000;
const PAGE = 200;

/** What the replicas are set to do and how it goes. */
export const backupStatusQuery = (trpc: Trpc) =>
  trpc.backups.status.queryOptions(undefined, {
    refetchInterval: POLL_STATUS_MS,
    refetchIntervalInBackground: false,
  });

/** Snapshots page by page, newest first. */
export const snapshotsQuery = (trpc: Trpc, search: string) =>
  trpc.backups.list.infiniteQueryOptions(
    { limit: PAGE, ...searchInput(search) },
    {
      ...PAGINATED,
      refetchInterval: ({ state }) => ((state.data?.pages.length ?? 0) > 1 ? POLL_LONG_LIST_MS : POLL_LIST_MS),
      refetchIntervalInBackground: false,
    },
  );

export const snapshotQuery = (trpc: Trpc, name: string) =>
  trpc.backups.get.queryOptions(
    { name },
    {
      refetchInterval: POLL_STATUS_MS,
      refetchIntervalInBackground: false,
    },
  );

const KINDS = ['backup.snapshot', 'backup.verify'] as const;

/** The query key of `operationsQuery`. */
export const operationsKey = (trpc: Trpc) => derivedQueryKey(trpc.jobs.list.pathKey(), { kinds: KINDS });

/** The jobs of backups that run now, whoever asked for them. */
export const operationsQuery = (trpc: Trpc, api: ApiClient) =>
  queryOptions({
    queryKey: operationsKey(trpc),
    queryFn: async ({ signal }): Promise<readonly Job[]> => {
      const answers = await Promise.all(
        KINDS.map((kind) => api.jobs.list.query({ kind, phase: 'running', limit: 50 }, { signal })),
      );
      return answers.flatMap(({ jobs }) => jobs);
    },
    refetchInterval: POLL_OPERATIONS_MS,
    refetchIntervalInBackground: false,
  });

/** One job that was started from here, until it is over. */
export const operationQuery = (trpc: Trpc, id: string) =>
  trpc.jobs.show.queryOptions(
    { id },
    {
      refetchInterval: ({ state }) => (state.data && isJobSettled(state.data.phase) ? false : POLL_OPERATIONS_MS),
      refetchIntervalInBackground: false,
    },
  );

/** Something was taken, verified or deleted: everything shown about snapshots is read anew. */
export const readBackupsAgain = (queryClient: QueryClient, trpc: Trpc): void => {
  for (const procedure of [trpc.backups.status, trpc.backups.list, trpc.backups.get]) {
    void queryClient.invalidateQueries(procedure.pathFilter());
  }
};
