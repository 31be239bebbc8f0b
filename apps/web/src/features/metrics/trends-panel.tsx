'use client';

import { TREND_DAYS } from '@quorate/core/health/trend-metrics';
import { keepPreviousData, useQuery } from '@tanstack/react-query';
import { ChartNoAxesCombined, ZoomOut } from 'lucide-react';
import { type FormEvent, useMemo, useState } from 'react';
import { ListState } from '../../components/list-state';
import { useTRPC } from '../../lib/api-context';
import { formatClock, formatDate, formatList } from '../../lib/format';
import { usePreference } from '../../lib/preference';
import { ABORT_ON_UNMOUNT } from '../../lib/query-options';
import { timeZonePreference } from '../../lib/time-zone';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { Segmented } from '../../ui/segmented';
import { TextField } from '../../ui/text-field';
import { ChartFigure } from './chart-figure';
import { buildTrendCharts, DEFAULT_MINUTES, MAX_MINUTES, parseSpan, spanBetween, type TrendSpan } from './trend-series';

const POLL_MS = 30_000;
const SPANS = [
  { value: '60', label: '1 h' },
  { value: '1440', label: '24 h' },
  { value: '10080', label: '7 d' },
  { value: '43200', label: '30 d' },
];

/**
 * Charts the stored metrics of all replicas and their hosts, over any time range within the retention period. The range
 * is kept in the URL.
 */
export const TrendsPanel = () => {
  const trpc = useTRPC();
  const [searchParams, updateSearchParams] = useQueryParams();
  const span = parseSpan(searchParams.get('minutes'), searchParams.get('until'));
  const setSpan = ({ minutes, untilMs }: TrendSpan) =>
    updateSearchParams({
      minutes: minutes === DEFAULT_MINUTES ? null : String(minutes),
      until: untilMs === null ? null : new Date(untilMs).toISOString(),
    });
  const input = {
    span: `${span.minutes}m`,
    ...(span.untilMs === null ? {} : { until: new Date(span.untilMs).toISOString() }),
  };
  const query = useQuery(
    trpc.diagnostics.trends.queryOptions(input, {
      ...ABORT_ON_UNMOUNT,
      refetchInterval: POLL_MS,
      refetchIntervalInBackground: false,
      placeholderData: keepPreviousData,
    }),
  );
  const trends = query.data;
  const isPast = span.untilMs !== null;
  const charts = useMemo(() => (trends ? buildTrendCharts(trends, isPast) : []), [trends, isPast]);
  const first = trends ? Date.parse(trends.from) / 1000 : 0;
  const range = [first, first + (trends ? (trends.count - 1) * trends.stepSeconds : 0)] as const;
  const unavailableReplicas = trends?.replicas.filter(({ problem }) => problem !== null) ?? [];
  const isEmpty = !charts.some(({ lines }) => lines.some(({ values }) => values.some((value) => value !== null)));
  return (
    <Panel
      title="Metrics history"
      note={trends && `${trends.stepSeconds / 60} min resolution. Drag across a chart to zoom in.`}
      actions={
        <Segmented
          label="Time range"
          segments={SPANS}
          value={isPast ? '' : String(span.minutes)}
          onChange={(minutes) => setSpan({ minutes: Number(minutes), untilMs: null })}
        />
      }
      flush
    >
      <SpanForm span={span} onSpan={setSpan} />
      {unavailableReplicas.length > 0 && (
        <div className="border-b border-line p-4">
          <Notice
            tone="warning"
            title={`No metrics from ${formatList(unavailableReplicas.map(({ replica }) => replica))}`}
          >
            {unavailableReplicas.map(({ replica, problem }) => (
              <p key={replica}>{problem}</p>
            ))}
            <p className="text-soft">
              Each replica stores its own metrics, so they are available only while the replica is reachable.
            </p>
          </Notice>
        </div>
      )}
      <ListState
        query={query}
        subject="The metrics"
        isEmpty={isEmpty}
        empty={
          <Empty icon={ChartNoAxesCombined} title="No data in this time range">
            <p>Each replica records metrics while it is running and keeps them for {TREND_DAYS} days.</p>
          </Empty>
        }
      >
        <div className="grid grid-cols-1 gap-px overflow-hidden rounded-b-xl bg-line lg:grid-cols-2">
          {charts.map((chart) => (
            <ChartFigure
              key={chart.id}
              chart={chart}
              range={range}
              onZoom={([from, until]) => setSpan(spanBetween(from * 1000, until * 1000, Date.now()))}
            />
          ))}
        </div>
      </ListState>
    </Panel>
  );
};

/** Lets the user enter a time range with the keyboard. Typed values are discarded when the displayed range changes. */
const SpanForm = ({ span, onSpan }: { readonly span: TrendSpan; readonly onSpan: (span: TrendSpan) => void }) => {
  const zone = usePreference(timeZonePreference);
  const spanKey = `${span.minutes} ${span.untilMs} ${zone}`;
  const [typed, setTyped] = useState<{
    readonly spanKey: string;
    readonly from: string;
    readonly until: string;
  } | null>(null);
  const endMs = span.untilMs ?? Date.now();
  const spanMs = span.minutes * 60_000;
  const formatInput = (atMs: number) => `${formatDate(atMs, zone)}T${formatClock(atMs, zone).slice(0, 5)}`;
  const parseInput = (text: string) => Date.parse(zone === 'utc' ? `${text}Z` : text);
  const draft =
    typed?.spanKey === spanKey ? typed : { spanKey, from: formatInput(endMs - spanMs), until: formatInput(endMs) };
  const requestedMs = parseInput(draft.until) - parseInput(draft.from);
  const problem =
    requestedMs > 0 && requestedMs <= MAX_MINUTES * 60_000
      ? null
      : `The start time must be before the end time, and the range cannot exceed ${TREND_DAYS} days.`;
  const submit = (event: FormEvent) => {
    event.preventDefault();
    if (problem !== null) return;
    setTyped(null);
    onSpan(spanBetween(parseInput(draft.from), parseInput(draft.until), Date.now() - 60_000));
  };
  const suffix = zone === 'utc' ? ' (UTC)' : '';
  return (
    <form onSubmit={submit} className="flex flex-wrap items-end gap-3 border-b border-line px-4 py-3">
      <TextField
        type="datetime-local"
        label={`From${suffix}`}
        value={draft.from}
        onValue={(from) => setTyped({ ...draft, from })}
      />
      <TextField
        type="datetime-local"
        label={`To${suffix}`}
        value={draft.until}
        onValue={(until) => setTyped({ ...draft, until })}
      />
      <Button type="submit" disabledReason={problem}>
        Apply
      </Button>
      <Button
        icon={ZoomOut}
        disabledReason={span.minutes < MAX_MINUTES ? null : 'The chart already covers the full retention period.'}
        onClick={() => onSpan(spanBetween(endMs - 2 * spanMs, endMs + spanMs, Date.now()))}
      >
        Zoom out
      </Button>
    </form>
  );
};
