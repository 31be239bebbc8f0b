'use client';

import { useQuery } from '@tanstack/react-query';
import { useMemo } from 'react';
import { useNow } from '../../components/clock';
import { usePageContext } from '../../components/page-context';
import { useApi, useTRPC } from '../../lib/api-context';
import { Panel } from '../../ui/panel';
import { Segmented } from '../../ui/segmented';
import { ChartFigure } from './chart-figure';
import { buildJobCharts } from './job-series';
import { metricsHistoryQuery, SPAN_MS, useSpan } from './metrics-query';

/** The minimum length of the time axis. */
const MIN_RANGE_SECONDS = 300;
const SPANS = [
  { value: '30m', label: '30 min' },
  { value: '24h', label: '24 h' },
] as const;

/**
 * Charts the job throughput and queue wait time of the replica that serves the dashboard. Renders nothing if the
 * replica had no jobs in the time range.
 */
export const JobCharts = () => {
  const { status } = usePageContext();
  const [span, setSpan] = useSpan();
  const history = useQuery(metricsHistoryQuery(useTRPC(), useApi(), { span, servedBy: status.servedBy.memberId })).data;
  const charts = useMemo(() => history && buildJobCharts(history), [history]);
  const nowSeconds = useNow() / 1000;
  if (!charts || !history) return null;
  const times = charts[0]?.times ?? [];
  const end = Math.max(times.at(-1) ?? nowSeconds, nowSeconds - SPAN_MS[span] / 1000);
  const range = [
    Math.max(Math.min(times[0] ?? end, end - MIN_RANGE_SECONDS), end - SPAN_MS[span] / 1000),
    end,
  ] as const;
  return (
    <Panel
      title="Metrics"
      note={`jobs handled by ${history.replica} only`}
      actions={<Segmented label="Time range" segments={SPANS} value={span} onChange={setSpan} />}
      flush
    >
      <div className="grid grid-cols-1 gap-px overflow-hidden rounded-b-xl bg-line lg:grid-cols-2 wide:grid-cols-1">
        {charts.map((chart) => (
          <ChartFigure key={chart.id} chart={chart} range={range} />
        ))}
      </div>
    </Panel>
  );
};
