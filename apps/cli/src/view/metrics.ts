// Formats the output of `quorate metrics` as tables with sparklines.

import type { TrendsOutput } from '@quorate/core/api/diagnostics';
import type { MetricsOutput, MetricsPoint } from '@quorate/core/api/metrics';
import { TREND_METRICS } from '@quorate/core/health/trend-metrics';
import { formatDuration } from '@quorate/core/text/duration';
import { formatTime } from '@quorate/core/text/format';
import { formatBytes, formatSeconds } from './format';
import { formatTable, sanitizeLine } from './table';

const BARS = '▁▂▃▄▅▆▇█';

type Metric = {
  readonly title: string;
  readonly getValue: (point: MetricsPoint) => number | null;
  readonly format: (value: number) => string;
};

/**
 * Formats the `last` most recent points of each metric as a sparkline. The latest, minimum and maximum values are
 * printed as well, so the table is readable without the sparkline.
 */
export const formatMetrics = ({ replica, stepSeconds, quotaBytes, points }: MetricsOutput, last: number): string => {
  const recentPoints = points.slice(-last);
  const newest = recentPoints.at(-1);
  if (newest === undefined) return `${sanitizeLine(replica)} has not collected any metrics yet.\n`;
  const head = `${sanitizeLine(replica)}: ${formatSeconds(recentPoints.length * stepSeconds)} ending at ${formatTime(newest.at)}, in ${stepSeconds} s steps\n`;
  const rows = defineMetrics(stepSeconds, quotaBytes).map((metric) => ({
    metric,
    values: recentPoints.map(metric.getValue),
  }));
  const list = formatTable(
    [
      { title: 'METRIC', cell: ({ metric }) => metric.title },
      { title: 'NOW', cell: ({ metric, values }) => formatValue(values.at(-1) ?? null, metric), align: 'right' },
      {
        title: 'MIN',
        cell: ({ metric, values }) => formatValue(findExtreme(values, Math.min), metric),
        align: 'right',
      },
      {
        title: 'MAX',
        cell: ({ metric, values }) => formatValue(findExtreme(values, Math.max), metric),
        align: 'right',
      },
      { title: 'TREND', cell: ({ values }) => drawSparkline(values) },
    ],
    rows,
  );
  return `${head}\n${list}`;
};

/**
 * Formats one row per metric and replica, followed by the errors of replicas that returned no data. All rows of a
 * metric use the same scale.
 */
export const formatTrends = ({ from, stepSeconds, count, replicas }: TrendsOutput): string => {
  // The keys are the units in TREND_METRICS.
  const formats = {
    percent: (value: number) => `${Math.round(value)}%`,
    count: (value: number) => value.toFixed(1),
    bytes: formatBytes,
    ms: formatMs,
  };
  const rows = TREND_METRICS.flatMap(({ id, title, unit }) => {
    const lines = replicas.flatMap(({ replica, metrics }) =>
      metrics === null ? [] : [{ replica, values: metrics[id] ?? [] }],
    );
    const scale = lines.flatMap(({ values }) => values);
    return lines.map((line, index) => ({ ...line, title: index === 0 ? title : '', format: formats[unit], scale }));
  });
  const list = formatTable<(typeof rows)[number]>(
    [
      { title: 'METRIC', cell: ({ title }) => title },
      { title: 'REPLICA', cell: ({ replica }) => replica },
      { title: 'LAST', cell: (row) => formatValue(row.values.at(-1) ?? null, row), align: 'right' },
      { title: 'MIN', cell: (row) => formatValue(findExtreme(row.values, Math.min), row), align: 'right' },
      { title: 'MAX', cell: (row) => formatValue(findExtreme(row.values, Math.max), row), align: 'right' },
      { title: 'TREND', cell: ({ values, scale }) => drawSparkline(values, scale).replaceAll(' ', '·') },
    ],
    rows,
  );
  const problems = replicas.flatMap(({ problem }) => (problem === null ? [] : [`${sanitizeLine(problem)}\n`]));
  return [
    `${count} steps of ${formatDuration(stepSeconds * 1_000)} starting at ${formatTime(from)}; a dot means no data\n\n`,
    list,
    ...problems,
  ].join('');
};

/** Draws one bar per value, scaled between the minimum and maximum of `scale`. A null value is drawn as a space. */
export const drawSparkline = (values: readonly (number | null)[], scale = values): string => {
  const low = findExtreme(scale, Math.min) ?? 0;
  const span = (findExtreme(scale, Math.max) ?? 0) - low;
  const bar = (value: number): string =>
    BARS[span === 0 ? 0 : Math.round(((value - low) / span) * (BARS.length - 1))] ?? '';
  return values.map((value) => (value === null ? ' ' : bar(value))).join('');
};

const formatMs = (value: number): string => `${value >= 100 ? Math.round(value) : value.toFixed(1)} ms`;

const defineMetrics = (stepSeconds: number, quotaBytes: number): readonly Metric[] => [
  {
    title: 'writes per second',
    getValue: ({ writes }) => (writes?.count ?? 0) / stepSeconds,
    format: (value) => value.toFixed(1),
  },
  { title: 'write latency (p50)', getValue: ({ writes }) => writes?.p50Ms ?? null, format: formatMs },
  { title: 'write latency (p99)', getValue: ({ writes }) => writes?.p99Ms ?? null, format: formatMs },
  { title: 'linearizable read latency', getValue: ({ confirmedReadMs }) => confirmedReadMs, format: formatMs },
  { title: 'fsync latency', getValue: ({ fsyncMs }) => fsyncMs, format: formatMs },
  {
    title: 'max replication lag',
    getValue: ({ lag }) => findExtreme(Object.values(lag), Math.max),
    format: (value) => `${value} entries`,
  },
  {
    title: `database (quota ${formatBytes(quotaBytes)})`,
    getValue: ({ dbSizeBytes }) => dbSizeBytes,
    format: formatBytes,
  },
  { title: 'database in use', getValue: ({ dbInUseBytes }) => dbInUseBytes, format: formatBytes },
];

const findExtreme = (values: readonly (number | null)[], choose: (...numbers: number[]) => number): number | null => {
  const measured = values.filter((value) => value !== null);
  return measured.length === 0 ? null : choose(...measured);
};

const formatValue = (value: number | null, { format }: Pick<Metric, 'format'>): string =>
  value === null ? '-' : format(value);
