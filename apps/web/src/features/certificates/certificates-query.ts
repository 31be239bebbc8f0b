import { queryOptions } from '@tanstack/react-query';
import type { ApiClient } from '../../lib/api-context';

/** Certificates change once a month; a replica that did not answer may be back. */
const POLL_MS = 60_000;

export const certificatesQuery = (api: ApiClient) =>
  queryOptions({
    queryKey: ['certificates'],
    queryFn: ({ signal }) => api.certificates.list.query(undefined, { signal }),
    refetchInterval: POLL_MS,
  });
