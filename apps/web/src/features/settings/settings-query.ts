import { queryOptions } from '@tanstack/react-query';
import type { ApiClient, Trpc } from '../../lib/api-context';
import { derivedQueryKey } from '../../lib/query-options';

/** Of the replica that serves; another one, another answer. Settings change only with a restart. */
export const settingsQuery = (trpc: Trpc, api: ApiClient, servedBy: string) =>
  queryOptions({
    queryKey: derivedQueryKey(trpc.settings.show.pathKey(), { servedBy }),
    queryFn: ({ signal }) => api.settings.show.query(undefined, { signal }),
  });
