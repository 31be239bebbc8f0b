'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { useQuery } from '@tanstack/react-query';
import { ChartNoAxesCombined } from 'lucide-react';
import { useMemo } from 'react';
import { useNow } from '../../components/clock';
import { FailureNotice } from '../../components/failure-notice';
import { memberLabel, sortMembers } from '../../components/member-label';
import { useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { formatBytes } from '../../lib/format';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { ProgressBar } from '../../ui/progress-bar';
import { Segmented } from '../../ui/segmented';
import { Skeleton } from '../../ui/skeleton';
import { ChartFigure } from './chart-figure';
import { buildCharts, CHART_IDS } from './chart-series';
import { metricsHistoryQuery, SPAN_MS, useSpan } from './metrics-query';

/**
 * The share of the database quota at which the bar shows a warning. The daemon's health check uses the same threshold.
 */
const QUOTA_WARNING_RATIO = 0.8;
/** The minimum length of the time axis. */
const MIN_RANGE_SECONDS = 300;
const SPANS = [
  { value: '30m', label: '30 min' },
  { value: '24h', label: '24 h' },
] as const;

/** Charts the recent latency, commit lag and database size, as measured by the replica that serves the dashboard. */
export const MetricsPanel = ({ status }: { readonly status: ClusterStatus }) => {
  const [span, setSpan] = useSpan();
  const servedBy = status.servedBy.memberId;
  const query = useQuery(metricsHistoryQuery(useTRPC(), useApi(), { span, servedBy }));
  const history = query.data;
  // This string changes only when the members change, so other status updates do not rebuild the charts.
  const memberKey = JSON.stringify(
    sortMembers(status.members).map((member) => ({ id: member.id, label: memberLabel(member) })),
  );
  const charts = useMemo(
    () => history && buildCharts(history, JSON.parse(memberKey) as { id: string; label: string }[]),
    [history, memberKey],
  );
  const nowSeconds = useNow() / 1000;
  const newest = charts?.write.times.at(-1) ?? nowSeconds;
  const end = Math.max(newest, nowSeconds - SPAN_MS[span] / 1000);
  // If the replica started recently, the axis begins at its first point instead of showing an empty range.
  const first = Math.min(charts?.write.times[0] ?? end, end - MIN_RANGE_SECONDS);
  const range = [Math.max(first, end - SPAN_MS[span] / 1000), end] as const;
  return (
    <Panel
      title="Metrics"
      note={`measured by ${history?.replica ?? status.servedBy.name}, the replica you are connected to`}
      actions={<Segmented label="Time range" segments={SPANS} value={span} onChange={setSpan} />}
      flush
    >
      {query.isError && (
        <div className="p-4">
          <FailureNotice
            tone="warning"
            failure={toApiFailure(query.error)}
            errorTitle={history ? 'Failed to refresh the metrics' : 'Failed to load the metrics'}
          />
        </div>
      )}
      {query.isPending && <Skeleton className="m-4 h-64" />}
      {history && history.points.length === 0 && (
        <div className="p-4">
          <Empty icon={ChartNoAxesCombined} title="No data yet">
            <p>
              {history.replica} keeps these metrics in memory, so they are reset by a restart. The first values appear
              within a few seconds.
            </p>
          </Empty>
        </div>
      )}
      {charts && history && history.points.length > 0 && (
        <div className="grid grid-cols-1 gap-px overflow-hidden rounded-b-xl bg-line lg:grid-cols-2 wide:grid-cols-4">
          {CHART_IDS.map((id) => (
            <ChartFigure key={id} chart={charts[id]} range={range}>
              {id === 'database' && (
                <QuotaBar
                  usedBytes={history.points.findLast((point) => point.dbSizeBytes !== null)?.dbSizeBytes ?? null}
                  quotaBytes={history.quotaBytes}
                />
              )}
            </ChartFigure>
          ))}
        </div>
      )}
    </Panel>
  );
};

const QuotaBar = ({ usedBytes, quotaBytes }: { readonly usedBytes: number | null; readonly quotaBytes: number }) => {
  if (usedBytes === null || quotaBytes <= 0) return null;
  const share = usedBytes / quotaBytes;
  return (
    <div className="flex flex-col gap-1">
      <ProgressBar
        label="Database quota usage"
        percent={Math.min(100, share * 100)}
        tone={share >= QUOTA_WARNING_RATIO ? 'warning' : 'accent'}
      />
      <p className="text-xs text-soft tabular-nums">
        {formatBytes(usedBytes)} of {formatBytes(quotaBytes)} quota (
        {share < 0.001 ? '< 0.1' : (share * 100).toFixed(1)}%)
      </p>
    </div>
  );
};
