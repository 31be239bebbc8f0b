import { queryOptions } from '@tanstack/react-query';
import type { ApiClient, Trpc } from '../../lib/api-context';
import { ABORT_ON_UNMOUNT, derivedQueryKey } from '../../lib/query-options';

const POLL_MS = 5_000;

/** Polls the cluster settings and their state on each replica. */
export const clusterSettingsQuery = (trpc: Trpc) =>
  trpc.settings.list.queryOptions(undefined, { ...ABORT_ON_UNMOUNT, refetchInterval: POLL_MS });

/**
 * Returns the query options for the serving replica's effective configuration. The key includes the
 * member ID `servedBy`, because each replica has its own settings.
 */
export const settingsQuery = (trpc: Trpc, api: ApiClient, servedBy: string) =>
  queryOptions({
    queryKey: derivedQueryKey(trpc.settings.show.pathKey(), { servedBy }),
    queryFn: ({ signal }) => api.settings.show.query(undefined, { signal }),
    refetchInterval: POLL_MS,
  });
