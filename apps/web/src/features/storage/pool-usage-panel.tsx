import type { PoolUsage, PoolVolumes } from '@quorate/core/api/pools';
import { sortFullestFirst, USAGE_PARTS } from '@quorate/core/descriptions/pool-usage';
import { describeForecast, FORECAST_RANGE, forecastFull } from '@quorate/core/history/forecast';
import { type UseQueryResult, useQuery } from '@tanstack/react-query';
import { useMemo, useState } from 'react';
import { Help } from '../../components/help';
import { HostLink } from '../../components/host-link';
import { ListState } from '../../components/list-state';
import { useTRPC } from '../../lib/api-context';
import { formatBytes } from '../../lib/format';
import { LIVE_SLOW } from '../../lib/query-options';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';

type Space = NonNullable<PoolUsage['space']>;
type PoolUsagePanelProps = {
  readonly name: string;
  /** The selected node, or undefined for all nodes. */
  readonly node: string | undefined;
  readonly query: Pick<UseQueryResult<PoolVolumes, unknown>, 'data' | 'error' | 'isPending'>;
};

/** Each node needs a request for its forecast, so a large pool is shown in parts. */
const NODES_PER_PAGE = 8;
const WARNING_DAYS = 30;
const FILLS = {
  diskBytes: 'fill-accent',
  snapshotBytes: 'fill-warning',
  imageBytes: 'fill-info-line',
  backupBytes: 'fill-ok',
  otherBytes: 'fill-field',
  freeBytes: 'fill-line',
} as const;

/** Shows what fills a pool and when it will be full: once for a shared pool, and otherwise per node, fullest first. */
export const PoolUsagePanel = ({ name, node, query }: PoolUsagePanelProps) => {
  const [visibleCount, setVisibleCount] = useState(NODES_PER_PAGE);
  const usage = sortFullestFirst(query.data?.usage ?? []).filter((entry) => (node ?? entry.node) === entry.node);
  const pages = {
    ...query,
    hasNextPage: usage.length > visibleCount,
    fetchNextPage: () => setVisibleCount(visibleCount + NODES_PER_PAGE),
  };
  return (
    <Panel
      title="Usage"
      note={<Help topic="usage" text="Other includes data that Quorate does not manage, and reserved space." />}
      flush
    >
      <ListState
        query={pages}
        subject="The usage"
        isEmpty={usage.length === 0}
        empty={<p className="text-soft">The pool is not available on any host.</p>}
        loadMoreLabel="Show more hosts"
      >
        <ul className="divide-y divide-line">
          {usage.slice(0, visibleCount).map((entry) => (
            <li key={entry.node} aria-label={entry.node ?? 'Shared storage'} className="flex flex-col gap-2.5 p-4">
              <UsageSummary name={name} {...entry} />
              {entry.space && <SpaceBar space={entry.space} />}
            </li>
          ))}
        </ul>
      </ListState>
    </Panel>
  );
};

const UsageSummary = ({ name, node, space }: PoolUsage & { readonly name: string }) => (
  <div className="flex flex-wrap items-baseline gap-x-3 gap-y-1">
    {node !== null && <HostLink name={node} />}
    {space === null ? (
      <StatusLabel tone="warning">Cannot read the storage</StatusLabel>
    ) : (
      <>
        <span className="mr-auto font-semibold tabular-nums">
          {formatBytes(space.totalBytes - space.freeBytes)} of {formatBytes(space.totalBytes)} used
        </span>
        <FullForecast name={name} node={node} freeBytes={space.freeBytes} />
      </>
    )}
  </div>
);

type FullForecastProps = { readonly name: string; readonly node: string | null; readonly freeBytes: number };

const FullForecast = ({ name, node, freeBytes }: FullForecastProps) => {
  const input = { name, node: node ?? undefined, ...FORECAST_RANGE };
  const { data, isError } = useQuery(useTRPC().history.pool.queryOptions(input, LIVE_SLOW));
  const forecast = useMemo(() => data && forecastFull(data, freeBytes), [data, freeBytes]);
  if (!forecast) return isError && <span className="text-soft">No forecast, because the history failed to load</span>;
  const isSoon = forecast.kind === 'full' || (forecast.kind === 'growing' && forecast.days < WARNING_DAYS);
  return <span className={isSoon ? 'font-medium text-warning' : 'text-soft'}>{describeForecast(forecast)}</span>;
};

/** The bar is drawn as SVG, because a CSS width in percent would need an inline style. */
const SpaceBar = ({ space }: { readonly space: Space }) => {
  const sumUpTo = (end: number) => USAGE_PARTS.slice(0, end).reduce((sum, { key }) => sum + space[key], 0);
  const toPercent = (bytes: number) => `${(100 * bytes) / (sumUpTo(USAGE_PARTS.length) || 1)}%`;
  return (
    <>
      <svg aria-hidden="true" className="block h-3 w-full overflow-hidden rounded-sm">
        {USAGE_PARTS.map(({ key }, index) => (
          <rect
            key={key}
            x={toPercent(sumUpTo(index))}
            width={toPercent(space[key])}
            height="100%"
            className={FILLS[key]}
          />
        ))}
      </svg>
      <dl className="flex flex-wrap gap-x-5 gap-y-1 text-xs">
        {USAGE_PARTS.map(({ key, label }) => (
          <div key={key} className="flex gap-1.5">
            <dt className="flex items-center gap-1.5 text-soft">
              <svg aria-hidden="true" className="size-2.5 rounded-xs">
                <rect width="100%" height="100%" className={FILLS[key]} />
              </svg>
              {label}
            </dt>
            <dd className="font-semibold tabular-nums">{formatBytes(space[key])}</dd>
          </div>
        ))}
      </dl>
    </>
  );
};
