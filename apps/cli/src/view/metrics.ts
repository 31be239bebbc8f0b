// Formats the output of `quorate host history --all` as tables with sparklines.

import type { TrendsOutput } from '@quorate/core/api/diagnostics';
import { TREND_METRICS } from '@quorate/core/health/trend-metrics';
import { formatDuration } from '@quorate/core/text/duration';
import { formatBytes, formatTime } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatTable } from './table';

const BARS = '▁▂▃▄▅▆▇█';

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
    ...new Set(problems),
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

const findExtreme = (values: readonly (number | null)[], choose: (...numbers: number[]) => number): number | null => {
  const measured = values.filter((value) => value !== null);
  return measured.length === 0 ? null : choose(...measured);
};

const formatValue = (value: number | null, { format }: { readonly format: (value: number) => string }): string =>
  value === null ? '-' : format(value);
