// TanStack Query options for cluster backups (etcd snapshots) and for the jobs that create and verify them.

import type { QueryClient } from '@tanstack/react-query';
import { searchInput } from '../../components/list-search';
import type { Trpc } from '../../lib/api-context';
import { LIVE, LIVE_FAST, PAGINATED } from '../../lib/query-options';

const PAGE_SIZE = 200;

/** Follows the backup settings and the backup status of every replica. */
export const backupStatusQuery = (trpc: Trpc) => trpc.backups.status.queryOptions(undefined, LIVE);

/** Follows the paginated list of backups, newest first. */
export const snapshotsQuery = (trpc: Trpc, search: string) =>
  trpc.backups.list.infiniteQueryOptions(
    { limit: PAGE_SIZE, ...searchInput(search) },
    {
      ...PAGINATED,
      ...LIVE,
    },
  );

/** Follows the deleted backups that can be undeleted. */
export const deletedSnapshotsQuery = (trpc: Trpc) => trpc.backups.listDeleted.queryOptions(undefined, LIVE);

/** Follows the details of one backup. */
export const snapshotQuery = (trpc: Trpc, name: string) => trpc.backups.get.queryOptions({ name }, LIVE);

const KINDS = ['backup.snapshot', 'backup.verify'] as const;

export const operationsKey = (trpc: Trpc) => trpc.jobs.list.queryKey({ phase: 'running' });

/** Follows the running backup and verification jobs, regardless of who started them. */
export const operationsQueries = (trpc: Trpc) =>
  KINDS.map((kind) => trpc.jobs.list.queryOptions({ kind, phase: 'running', limit: 50 }, LIVE));

/** Follows one job that the user started, until the job finishes. */
export const operationQuery = (trpc: Trpc, id: string) => trpc.jobs.show.queryOptions({ id }, LIVE_FAST);

/** Refetches the backup status, list and details. Call it after a backup is created, verified or deleted. */
export const invalidateBackups = (queryClient: QueryClient, trpc: Trpc): void => {
  for (const filter of backupFilters(trpc)) void queryClient.invalidateQueries(filter);
};

/** Selects the queries that show cluster backups. */
export const backupFilters = ({ backups }: Trpc) =>
  [backups.status, backups.list, backups.listDeleted, backups.get].map((procedure) => procedure.pathFilter());
