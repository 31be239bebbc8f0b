import { useQuery } from '@tanstack/react-query';
import { useMemo } from 'react';
import { useTRPC } from '../../lib/api-context';
import { formatList } from '../../lib/format';
import { Notice } from '../../ui/notice';
import { HistoryPanel } from './history-panel';
import { buildTrendCharts } from './history-series';
import { toPeriodInput } from './period';
import { PERIOD_QUERY, usePeriod } from './use-period';

/** Charts the stored metrics of all replicas. */
export const TrendsPanel = () => {
  const { period, setPeriod } = usePeriod();
  const query = useQuery(useTRPC().diagnostics.trends.queryOptions(toPeriodInput(period), PERIOD_QUERY));
  const trends = query.data;
  const charts = useMemo(() => (trends ? buildTrendCharts(trends) : []), [trends]);
  const unavailable = trends?.replicas.filter(({ problem }) => problem !== null) ?? [];
  // Every replica has a problem only if the history of the responding replica is off.
  const offReason = unavailable.length === trends?.replicas.length ? unavailable[0]?.problem : null;
  return (
    <HistoryPanel
      title="Metrics history"
      emptyText="Each host records its metrics while it is running."
      query={{ ...query, data: trends && { ...trends, offReason: offReason ?? null } }}
      {...{ charts, period, setPeriod }}
    >
      {unavailable.length > 0 && (
        <div className="border-b border-line p-4">
          <Notice tone="warning" title={`No metrics from ${formatList(unavailable.map(({ replica }) => replica))}`}>
            {unavailable.map(({ replica, problem }) => (
              <p key={replica}>{problem}</p>
            ))}
          </Notice>
        </div>
      )}
    </HistoryPanel>
  );
};
