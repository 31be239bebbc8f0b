import type { MetricsOutput } from '@quorate/core/api/metrics';
import { keepPreviousData, queryOptions } from '@tanstack/react-query';
import type { ApiClient, Trpc } from '../../lib/api-context';
import { derivedQueryKey } from '../../lib/query-options';

export type Span = '30m' | '24h';
export const SPAN_MS = { '30m': 30 * 60_000, '24h': 24 * 3_600_000 } as const satisfies Record<Span, number>;
/** As often as there is a new point to see. */
const POLL_MS = { '30m': 5_000, '24h': 60_000 } as const satisfies Record<Span, number>;

/** The figures of the replica that serves the page, over time; asked for again and again while the page can be seen. Another replica has its own. */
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
