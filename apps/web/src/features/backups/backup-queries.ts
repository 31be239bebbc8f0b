// TanStack Query options for cluster backups (etcd snapshots) and for the jobs that create and verify them.

import type { Job } from '@quorate/core/api/jobs';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { type QueryClient, queryOptions } from '@tanstack/react-query';
import { searchInput } from '../../components/list-search';
import type { ApiClient, Trpc } from '../../lib/api-context';
import { derivedQueryKey, PAGINATED } from '../../lib/query-options';

const POLL_STATUS_MS = 5_000;
const POLL_LIST_MS = 10_000;
/** A list with several loaded pages is polled less often, because each poll refetches every page. */
const POLL_LONG_LIST_MS = 60_000;
const POLL_OPERATIONS_MS = 2_000;
const PAGE_SIZE = 200;

/** Polls the backup settings and the backup status of every replica. */
export const backupStatusQuery = (trpc: Trpc) =>
  trpc.backups.status.queryOptions(undefined, {
    refetchInterval: POLL_STATUS_MS,
    refetchIntervalInBackground: false,
  });

/** Polls the paginated list of backups, newest first. */
export const snapshotsQuery = (trpc: Trpc, search: string) =>
  trpc.backups.list.infiniteQueryOptions(
    { limit: PAGE_SIZE, ...searchInput(search) },
    {
      ...PAGINATED,
      refetchInterval: ({ state }) => ((state.data?.pages.length ?? 0) > 1 ? POLL_LONG_LIST_MS : POLL_LIST_MS),
      refetchIntervalInBackground: false,
    },
  );

/** Polls the deleted backups that can be undeleted. */
export const deletedSnapshotsQuery = (trpc: Trpc) =>
  trpc.backups.listDeleted.queryOptions(undefined, {
    refetchInterval: POLL_LIST_MS,
    refetchIntervalInBackground: false,
  });

/** Polls the details of one backup. */
export const snapshotQuery = (trpc: Trpc, name: string) =>
  trpc.backups.get.queryOptions(
    { name },
    {
      refetchInterval: POLL_STATUS_MS,
      refetchIntervalInBackground: false,
    },
  );

const KINDS = ['backup.snapshot', 'backup.verify'] as const;

export const operationsKey = (trpc: Trpc) => derivedQueryKey(trpc.jobs.list.pathKey(), { kinds: KINDS });

/** Polls the running backup and verification jobs, regardless of who started them. */
export const operationsQuery = (trpc: Trpc, api: ApiClient) =>
  queryOptions({
    queryKey: operationsKey(trpc),
    queryFn: async ({ signal }): Promise<readonly Job[]> => {
      const responses = await Promise.all(
        KINDS.map((kind) => api.jobs.list.query({ kind, phase: 'running', limit: 50 }, { signal })),
      );
      return responses.flatMap(({ jobs }) => jobs);
    },
    refetchInterval: POLL_OPERATIONS_MS,
    refetchIntervalInBackground: false,
  });

/** Polls one job that the user started, until the job finishes. */
export const operationQuery = (trpc: Trpc, id: string) =>
  trpc.jobs.show.queryOptions(
    { id },
    {
      refetchInterval: ({ state }) => (state.data && isJobSettled(state.data.phase) ? false : POLL_OPERATIONS_MS),
      refetchIntervalInBackground: false,
    },
  );

/** Refetches the backup status, list and details. Call it after a backup is created, verified or deleted. */
export const invalidateBackups = (queryClient: QueryClient, trpc: Trpc): void => {
  for (const filter of backupFilters(trpc)) void queryClient.invalidateQueries(filter);
};

/** Selects the queries that show cluster backups. */
export const backupFilters = ({ backups }: Trpc) =>
  [backups.status, backups.list, backups.listDeleted, backups.get].map((procedure) => procedure.pathFilter());
