/**
 * What the charts show, and the same in words and in a table. Pure: history of a replica in, lines out. Where nothing was measured a line has a gap,
 * never a zero.
 */
import type { MetricsOutput, MetricsPoint } from '@quorate/core/api/metrics';
import { formatBytes, formatCount, formatPlural, formatRoundTrip } from '../../lib/format';

export const CHART_IDS = ['write', 'read', 'lag', 'database'] as const;
export type ChartId = (typeof CHART_IDS)[number];

export type ChartLine = { readonly key: string; readonly label: string; readonly values: readonly (number | null)[] };
export type Chart = {
  readonly id: string;
  readonly title: string;
  /** What is measured, in a few words. */
  readonly meaning: string;
  /** Seconds since 1970, ascending. */
  readonly times: readonly number[];
  readonly lines: readonly ChartLine[];
  /** How a value of this chart is written. */
  readonly format: (value: number) => string;
  /** The value axis reaches at least to here. */
  readonly leastTop: number;
  /** Between values that are written at the axis; absent: whatever is round in tens. */
  readonly steps?: readonly number[];
  /** Of what is free: words and table tell the lowest values. */
  readonly isLowWorse?: boolean;
  /** Its last value is not the present one. */
  readonly isPast?: boolean;
};

/** The four charts of a history. `members` are the lines of the lag, in their order; the leader's own lag is always 0 and says nothing. */
export const buildCharts = (
  history: MetricsOutput,
  members: readonly { readonly id: string; readonly label: string }[],
): Record<ChartId, Chart> => {
  const rows = withGaps(history);
  const times = rows.map(({ time }) => time);
  const line = (key: string, label: string, pick: (point: MetricsPoint) => number | null | undefined): ChartLine => ({
    key,
    label,
    values: rows.map(({ point }) => (point ? (pick(point) ?? null) : null)),
  });
  const lines: Record<ChartId, ChartLine[]> = {
    write: [line('p50', 'p50', (point) => point.writes?.p50Ms), line('p99', 'p99', (point) => point.writes?.p99Ms)],
    read: [line('read', 'Read latency', (point) => point.confirmedReadMs)],
    lag: members.map(({ id, label }) => line(id, label, (point) => point.lag[id])),
    database: [
      line('size', 'On disk', (point) => point.dbSizeBytes),
      line('use', 'In use', (point) => point.dbInUseBytes),
    ],
  };
  const chart = (id: ChartId): Chart => ({ id, ...looks[id], times, lines: lines[id] });
  return { write: chart('write'), read: chart('read'), lag: chart('lag'), database: chart('database') };
};

export const WHOLE_STEPS = Array.from({ length: 10 }, (_, power) =>
  [1, 2, 5].map((digit) => digit * 10 ** power),
).flat();
export const BINARY_STEPS = Array.from({ length: 45 }, (_, power) => 2 ** power);

const looks = {
  write: {
    title: 'Write latency',
    meaning: 'Time for a write on this replica to be committed. p50 is the median, and p99 is the 99th percentile.',
    format: formatRoundTrip,
    leastTop: 1,
  },
  read: {
    title: 'Read latency',
    meaning: 'Time for a linearizable read on this replica, which a majority of the voters must confirm.',
    format: formatRoundTrip,
    leastTop: 1,
  },
  lag: {
    title: 'Commit lag',
    meaning: 'Number of Raft log entries by which each member lags behind the leader.',
    format: (value: number) => formatCount(Math.round(value)),
    leastTop: 4,
    steps: WHOLE_STEPS,
  },
  database: {
    title: 'Database size',
    meaning: "Size of this replica's etcd database, which must stay below the quota.",
    format: (value: number) => formatBytes(Math.round(value)),
    leastTop: 4096,
    steps: BINARY_STEPS,
  },
} as const satisfies Record<ChartId, Pick<Chart, 'title' | 'meaning' | 'format' | 'leastTop' | 'steps'>>;

/** The present value of a line: of the last interval, if it was measured there. */
export const lastOf = (line: ChartLine): number | null => line.values.at(-1) ?? null;

/** The newest value that was measured at all. */
export const newestOf = (line: ChartLine): number | null => line.values.findLast((value) => value !== null) ?? null;

/** The chart in a sentence or two: what is, what was worst, and how much is missing. */
export const summarise = (chart: Chart, when: (seconds: number) => string): string => {
  const measured = chart.lines.filter((line) => line.values.some((value) => value !== null));
  if (measured.length === 0) return 'No data yet.';
  const parts = measured.map((line) => {
    const peak = peakOf(line, chart.isLowWorse ? -1 : 1);
    const now = lastOf(line);
    const most =
      peak === null
        ? ''
        : `, ${chart.isLowWorse ? 'minimum' : 'maximum'} ${chart.format(peak.value)} at ${when(chart.times[peak.index] ?? 0)}`;
    return `${line.label}: ${now === null ? 'no recent data' : `${chart.isPast ? 'last' : 'current'} ${chart.format(now)}`}${most}`;
  });
  const gaps = gapsOf(chart);
  return `${parts.join('. ')}.${gaps === 0 ? '' : ` The data has ${formatPlural(gaps, 'gap')}.`}`;
};

export type TableRow = { readonly fromSeconds: number; readonly values: readonly (number | null)[] };

/** The chart as at most `rows` rows, newest first; a row that stands for several intervals holds the worst value of each line. */
export const tabulate = (chart: Chart, rows: number): TableRow[] => {
  const size = Math.max(1, Math.ceil(chart.times.length / rows));
  const result: TableRow[] = [];
  for (let end = chart.times.length; end > 0; end -= size) {
    const start = Math.max(0, end - size);
    const values = chart.lines.map((line) => {
      const part = line.values.slice(start, end).filter((value) => value !== null);
      return part.length === 0 ? null : (chart.isLowWorse ? Math.min : Math.max)(...part);
    });
    result.push({ fromSeconds: chart.times[start] ?? 0, values });
  }
  return result;
};

/** Indexes of values that stand alone between gaps: a line would not show them. */
export const lonelyIndexes = (values: readonly (number | null | undefined)[]): number[] =>
  values.flatMap((value, index) =>
    value != null && values[index - 1] == null && values[index + 1] == null ? [index] : [],
  );

const peakOf = (line: ChartLine, sign: 1 | -1): { readonly value: number; readonly index: number } | null =>
  line.values.reduce<{ value: number; index: number } | null>(
    (peak, value, index) =>
      value !== null && (peak === null || sign * value > sign * peak.value) ? { value, index } : peak,
    null,
  );

const gapsOf = (chart: Chart): number => {
  const isEmpty = (index: number): boolean => chart.lines.every((line) => (line.values[index] ?? null) === null);
  return chart.times.filter((_, index) => isEmpty(index) && (index === 0 || !isEmpty(index - 1))).length;
};

/** One row per point, and an empty one where the replica measured nothing for longer than a step: it slept, or did not run. */
export const withGaps = ({
  points,
  stepSeconds,
}: Pick<MetricsOutput, 'points' | 'stepSeconds'>): { readonly time: number; readonly point: MetricsPoint | null }[] =>
  points.flatMap((point, index) => {
    const time = Date.parse(point.at) / 1000;
    const before = points[index - 1];
    const isGap = before !== undefined && time - Date.parse(before.at) / 1000 > stepSeconds * 1.5;
    return isGap
      ? [
          { time: Date.parse(before.at) / 1000 + stepSeconds, point: null },
          { time, point },
        ]
      : [{ time, point }];
  });
