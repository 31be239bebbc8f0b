import type { Job } from '@quorate/core/api/jobs';
import { infiniteQueryOptions, type QueryClient, queryOptions } from '@tanstack/react-query';
import { searchInput } from '../../components/list-search';
import type { ApiClient } from '../../lib/api-context';
import { isOver } from './describe-operation';

const POLL_STATUS_MS = 5_000;
const POLL_LIST_MS = 10_000;
/** Rows that were read page by page are read anew all together. */
const POLL_LONG_LIST_MS = 60_000;
const POLL_OPERATIONS_MS = 2_000;
const PAGE = 200;

export const backupKeys = {
  all: ['backups'],
  status: ['backups', 'status'],
  list: ['backups', 'list'],
  snapshot: (name: string) => ['backups', 'snapshot', name],
  operations: ['backups', 'operations'],
  operation: (id: string) => ['backups', 'operation', id],
} as const;

/** What the replicas are set to do and how it goes. */
export const backupStatusQuery = (api: ApiClient) =>
  queryOptions({
    queryKey: backupKeys.status,
    queryFn: ({ signal }) => api.backups.status.query(undefined, { signal }),
    refetchInterval: POLL_STATUS_MS,
    refetchIntervalInBackground: false,
  });

/** Snapshots page by page, newest first. */
export const snapshotsQuery = (api: ApiClient, search: string) =>
  infiniteQueryOptions({
    queryKey: [...backupKeys.list, search],
    queryFn: ({ pageParam, signal }) =>
      api.backups.list.query({ limit: PAGE, ...searchInput(search), ...(pageParam === null ? {} : { cursor: pageParam }) }, { signal }),
    initialPageParam: null as string | null,
    getNextPageParam: ({ nextCursor }) => nextCursor,
    refetchInterval: ({ state }) => ((state.data?.pages.length ?? 0) > 1 ? POLL_LONG_LIST_MS : POLL_LIST_MS),
    refetchIntervalInBackground: false,
  });

export const snapshotQuery = (api: ApiClient, name: string) =>
  queryOptions({
    queryKey: backupKeys.snapshot(name),
    queryFn: ({ signal }) => api.backups.get.query({ name }, { signal }),
    refetchInterval: POLL_STATUS_MS,
    refetchIntervalInBackground: false,
  });

const KINDS = ['backup.snapshot', 'backup.verify'] as const;

/** The jobs of backups that run now, whoever asked for them. */
export const operationsQuery = (api: ApiClient) =>
  queryOptions({
    queryKey: backupKeys.operations,
    queryFn: async ({ signal }): Promise<readonly Job[]> => {
      const answers = await Promise.all(KINDS.map((kind) => api.jobs.list.query({ kind, phase: 'running', limit: 50 }, { signal })));
      return answers.flatMap(({ jobs }) => jobs);
    },
    refetchInterval: POLL_OPERATIONS_MS,
    refetchIntervalInBackground: false,
  });

/** One job that was started from here, until it is over. */
export const operationQuery = (api: ApiClient, id: string) =>
  queryOptions({
    queryKey: backupKeys.operation(id),
    queryFn: ({ signal }) => api.jobs.show.query({ id }, { signal }),
    refetchInterval: ({ state }) => (state.data && isOver(state.data.phase) ? false : POLL_OPERATIONS_MS),
    refetchIntervalInBackground: false,
  });

/** Something was taken, verified or deleted: everything shown about snapshots is read anew. */
export const readBackupsAgain = (queryClient: QueryClient): void => {
  for (const queryKey of [backupKeys.status, backupKeys.list, ['backups', 'snapshot']]) void queryClient.invalidateQueries({ queryKey });
};
