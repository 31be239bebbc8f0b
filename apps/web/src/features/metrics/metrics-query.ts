import type { MetricsOutput } from '@quorate/core/api/metrics';
import { keepPreviousData, queryOptions } from '@tanstack/react-query';
import type { ApiClient, Trpc } from '../../lib/api-context';
import { derivedQueryKey } from '../../lib/query-options';
import { useQueryParams } from '../../lib/use-query-params';

/** The time ranges for which a replica keeps its in-memory metrics history. */
export type Span = '30m' | '24h';
/** The length of each time range. */
export const SPAN_MS = { '30m': 30 * 60_000, '24h': 24 * 3_600_000 } as const satisfies Record<Span, number>;

/** Returns the time range in the URL parameter `span`, and a setter. */
export const useSpan = (): readonly [Span, (span: Span) => void] => {
  const [query, updateQuery] = useQueryParams();
  return [query.get('span') === '24h' ? '24h' : '30m', (span) => updateQuery({ span: span === '30m' ? null : span })];
};

/** The poll intervals match how often a new point is recorded. */
const POLL_MS = { '30m': 5_000, '24h': 60_000 } as const satisfies Record<Span, number>;

/**
 * Polls the metrics history of the replica that serves the dashboard, while the page is visible. `servedBy` is part of
 * the query key, because each replica has its own history.
 */
export const metricsHistoryQuery = (
  trpc: Trpc,
  api: ApiClient,
  { span, servedBy }: { readonly span: Span; readonly servedBy: string },
) =>
  queryOptions({
    queryKey: derivedQueryKey(trpc.metrics.history.pathKey(), { span, servedBy }),
    queryFn: ({ signal }): Promise<MetricsOutput> => api.metrics.history.query({ span }, { signal }),
    refetchInterval: POLL_MS[span],
    refetchIntervalInBackground: false,
    placeholderData: keepPreviousData,
  });
