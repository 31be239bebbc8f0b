import { queryOptions } from '@tanstack/react-query';
import type { ApiClient, Trpc } from '../../lib/api-context';
import { derivedQueryKey } from '../../lib/query-options';

/**
 * Returns the query options for the serving replica's settings, which change only on a restart. The key includes the
 * member ID `servedBy`, because each replica has its own settings.
 */
export const settingsQuery = (trpc: Trpc, api: ApiClient, servedBy: string) =>
  queryOptions({
    queryKey: derivedQueryKey(trpc.settings.show.pathKey(), { servedBy }),
    queryFn: ({ signal }) => api.settings.show.query(undefined, { signal }),
  });
