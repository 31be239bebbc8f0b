import type { TrendsOutput } from '@quorate/core/api/diagnostics';
import type { MetricsOutput, MetricsPoint } from '@quorate/core/api/metrics';
import { formatDuration } from '@quorate/core/config/duration';
import { TREND_FIGURES } from '@quorate/core/health/trend-figures';
import { formatTime } from '@quorate/core/text/format';
import { oneLine, table } from './table';
import { bytes, seconds } from './words';

const BARS = '▁▂▃▄▅▆▇█';

type Figure = {
  readonly title: string;
  readonly of: (point: MetricsPoint) => number | null;
  readonly format: (value: number) => string;
};

/** Each figure as a line drawn from its newest points, with its last, smallest and largest value: the numbers say all that the line does. */
export const metricsView = ({ replica, stepSeconds, quotaBytes, points }: MetricsOutput, last: number): string => {
  const shown = points.slice(-last);
  const newest = shown.at(-1);
  if (newest === undefined) return `${oneLine(replica)} has not collected any metrics yet.\n`;
  const head = `${oneLine(replica)}: ${seconds(shown.length * stepSeconds)} ending at ${formatTime(newest.at)}, in ${stepSeconds} s steps\n`;
  const rows = figures(stepSeconds, quotaBytes).map((figure) => ({ figure, values: shown.map(figure.of) }));
  const list = table(
    [
      { title: 'METRIC', cell: ({ figure }) => figure.title },
      { title: 'NOW', cell: ({ figure, values }) => valueText(values.at(-1) ?? null, figure), align: 'right' },
      { title: 'MIN', cell: ({ figure, values }) => valueText(extreme(values, Math.min), figure), align: 'right' },
      { title: 'MAX', cell: ({ figure, values }) => valueText(extreme(values, Math.max), figure), align: 'right' },
      { title: 'TREND', cell: ({ values }) => sparkline(values) },
    ],
    rows,
  );
  return `${head}\n${list}`;
};

/** For each figure a line a replica, all on one scale; then who did not tell. */
export const trendsView = ({ from, stepSeconds, count, replicas }: TrendsOutput): string => {
  const formats = {
    percent: (value: number) => `${Math.round(value)}%`,
    count: (value: number) => value.toFixed(1),
    bytes,
    ms,
  };
  const rows = TREND_FIGURES.flatMap(({ id, title, unit }) => {
    const lines = replicas.flatMap(({ replica, metrics }) =>
      metrics === null ? [] : [{ replica, values: metrics[id] ?? [] }],
    );
    const scale = lines.flatMap(({ values }) => values);
    return lines.map((line, place) => ({ ...line, title: place === 0 ? title : '', format: formats[unit], scale }));
  });
  const list = table<(typeof rows)[number]>(
    [
      { title: 'METRIC', cell: ({ title }) => title },
      { title: 'REPLICA', cell: ({ replica }) => replica },
      { title: 'LAST', cell: (row) => valueText(row.values.at(-1) ?? null, row), align: 'right' },
      { title: 'MIN', cell: (row) => valueText(extreme(row.values, Math.min), row), align: 'right' },
      { title: 'MAX', cell: (row) => valueText(extreme(row.values, Math.max), row), align: 'right' },
      { title: 'TREND', cell: ({ values, scale }) => sparkline(values, scale).replaceAll(' ', '·') },
    ],
    rows,
  );
  const problems = replicas.flatMap(({ problem }) => (problem === null ? [] : [`${oneLine(problem)}\n`]));
  return [
    `${count} steps of ${formatDuration(stepSeconds * 1_000)} starting at ${formatTime(from)}; a dot means no data\n\n`,
    list,
    ...problems,
  ].join('');
};

/** One bar per value between the smallest and the largest of `scale`; a blank where nothing was measured. */
export const sparkline = (values: readonly (number | null)[], scale = values): string => {
  const low = extreme(scale, Math.min) ?? 0;
  const span = (extreme(scale, Math.max) ?? 0) - low;
  const bar = (value: number): string =>
    BARS[span === 0 ? 0 : Math.round(((value - low) / span) * (BARS.length - 1))] ?? '';
  return values.map((value) => (value === null ? ' ' : bar(value))).join('');
};

const ms = (value: number): string => `${value >= 100 ? Math.round(value) : value.toFixed(1)} ms`;

const figures = (stepSeconds: number, quotaBytes: number): readonly Figure[] => [
  {
    title: 'writes per second',
    of: ({ writes }) => (writes?.count ?? 0) / stepSeconds,
    format: (value) => value.toFixed(1),
  },
  { title: 'write latency (p50)', of: ({ writes }) => writes?.p50Ms ?? null, format: ms },
  { title: 'write latency (p99)', of: ({ writes }) => writes?.p99Ms ?? null, format: ms },
  { title: 'linearizable read latency', of: ({ confirmedReadMs }) => confirmedReadMs, format: ms },
  { title: 'fsync latency', of: ({ fsyncMs }) => fsyncMs, format: ms },
  {
    title: 'max replication lag',
    of: ({ lag }) => extreme(Object.values(lag), Math.max),
    format: (value) => `${value} entries`,
  },
  { title: `database (quota ${bytes(quotaBytes)})`, of: ({ dbSizeBytes }) => dbSizeBytes, format: bytes },
  { title: 'database in use', of: ({ dbInUseBytes }) => dbInUseBytes, format: bytes },
];

const extreme = (values: readonly (number | null)[], choose: (...numbers: number[]) => number): number | null => {
  const measured = values.filter((value) => value !== null);
  return measured.length === 0 ? null : choose(...measured);
};

const valueText = (value: number | null, { format }: Pick<Figure, 'format'>): string =>
  value === null ? '-' : format(value);
