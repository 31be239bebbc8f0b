'use client';

import type { MetricsPoint } from '@quorate/core/api/metrics';
import { useQuery } from '@tanstack/react-query';
import { usePageContext } from '../../components/page-context';
import { useApi, useTRPC } from '../../lib/api-context';
import { formatCount } from '../../lib/format';
import { Skeleton } from '../../ui/skeleton';
import { metricsHistoryQuery } from './metrics-query';
import { buildSparklinePath } from './sparkline-path';

const SIZE = { width: 320, height: 56 } as const;

/** A small chart of how many log entries a member lagged behind the leader in the last 30 minutes. */
export const LagSparkline = ({ memberId }: { readonly memberId: string }) => {
  const { status } = usePageContext();
  const query = useQuery(metricsHistoryQuery(useTRPC(), useApi(), { span: '30m', servedBy: status.servedBy.memberId }));
  if (query.isPending) return <Skeleton className="h-14" />;
  if (!query.data) return <p className="text-xs text-soft">Failed to load the commit lag history.</p>;
  const values = query.data.points.map((point: MetricsPoint) => point.lag[memberId] ?? null);
  const measured = values.filter((value) => value !== null);
  if (measured.length === 0)
    return (
      <p className="text-xs text-soft">{query.data.replica} has no data for this member from the last 30 minutes.</p>
    );
  const maxLag = Math.max(...measured);
  const summary = `latest ${formatCount(measured.at(-1) ?? 0)}, maximum ${formatCount(maxLag)}`;
  return (
    <figure className="flex flex-col gap-1">
      <svg
        role="img"
        aria-label={`Commit lag in the last 30 minutes: ${summary}`}
        viewBox={`0 0 ${SIZE.width} ${SIZE.height}`}
        preserveAspectRatio="none"
        className="h-14 w-full rounded-md bg-raised"
      >
        <path
          d={buildSparklinePath(values, SIZE)}
          fill="none"
          strokeWidth="1.75"
          vectorEffect="non-scaling-stroke"
          className="stroke-accent"
        />
      </svg>
      <figcaption className="text-xs text-soft tabular-nums">
        Log entries behind the leader: {summary}. Measured by {query.data.replica}.
      </figcaption>
    </figure>
  );
};
