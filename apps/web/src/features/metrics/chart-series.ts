/**
 * Defines the data model of the dashboard's charts, and converts a chart to a text summary or a table. A missing
 * measurement is always a gap (null), never a zero.
 */

import type { HistoryUnit } from '@quorate/core/api/history-metrics';
import { formatBytes, formatPlural, formatRoundTrip } from '../../lib/format';

/** One line of a chart. `values` has one entry per element of the chart's `times`, with null for a gap. */
type ChartLine = {
  readonly key: string;
  readonly label: string;
  readonly values: readonly (number | null)[];
  /** The highest sample of each point, if `values` are averages. */
  readonly peaks?: readonly (number | null)[] | undefined;
  /** Whether the line is a capacity rather than a measured load. The summary omits such a line. */
  readonly isLimit?: boolean;
};
/** A time series chart, independent of how it is drawn. */
export type Chart = {
  readonly id: string;
  readonly title: string;
  /** A short explanation of what is measured. */
  readonly meaning: string;
  /** The time of each point in Unix seconds, in ascending order. */
  readonly times: readonly number[];
  readonly lines: readonly ChartLine[];
  /** Formats a value with its unit. */
  readonly format: (value: number) => string;
  /** The value axis extends at least to this value. */
  readonly minAxisMax: number;
  /** The allowed intervals between ticks on the value axis. By default, round decimal intervals are used. */
  readonly steps?: readonly number[];
  /** Whether low values are the bad ones, as with free space. If so, the summary and the table show minimums. */
  readonly isLowWorse?: boolean;
  /** Whether the chart ends in the past, so that its last value is not the current value. */
  readonly isPast?: boolean;
  /** What a point represents, such as "30 min average". */
  readonly pointLabel: string;
  /** Whether there is no value while the subject is idle, as with latency. If so, the summary reports no gaps. */
  readonly isEmptyWhenIdle?: boolean;
};

/** Tick intervals for whole numbers: 1, 2, 5, 10, 20, 50 and so on. */
const INTEGER_STEPS = Array.from({ length: 10 }, (_, power) => [1, 2, 5].map((digit) => digit * 10 ** power)).flat();
/** Tick intervals for byte counts: the powers of two. */
const BINARY_STEPS = Array.from({ length: 56 }, (_, power) => 2 ** power);

const formatRoundedBytes = (value: number): string => formatBytes(Math.round(value));
/** The format and the value axis of each unit. */
export const UNITS = {
  percent: { format: (value) => `${Number(value.toFixed(value < 10 ? 1 : 0))}%`, minAxisMax: 10, steps: INTEGER_STEPS },
  bytes: { format: formatRoundedBytes, minAxisMax: 4096, steps: BINARY_STEPS },
  bytesPerSecond: { format: (value) => `${formatRoundedBytes(value)}/s`, minAxisMax: 1024, steps: BINARY_STEPS },
  count: { format: (value) => String(Number(value.toFixed(value < 1 ? 2 : 1))), minAxisMax: 4, steps: INTEGER_STEPS },
  ms: { format: formatRoundTrip, minAxisMax: 1 },
} as const satisfies Record<HistoryUnit, Pick<Chart, 'format' | 'minAxisMax' | 'steps'>>;

/** Returns the value of the last interval, or null if nothing was measured in that interval. */
const getLastValue = (line: ChartLine): number | null => line.values.at(-1) ?? null;

/** Summarizes a chart as text: the current or average value and the worst value of each line, and the number of gaps. */
export const summarizeChart = (chart: Chart, formatTime: (seconds: number) => string): string => {
  const measured = chart.lines.filter((line) => !line.isLimit && line.values.some((value) => value !== null));
  if (measured.length === 0) return 'No data.';
  const parts = measured.map((line) => {
    const peak = findPeak(line, chart.isLowWorse ? -1 : 1);
    const lastValue = getLastValue(line);
    const peakLabel = chart.isLowWorse ? 'minimum' : 'maximum';
    const peakText =
      peak === null ? '' : `, ${peakLabel} ${chart.format(peak.value)} at ${formatTime(chart.times[peak.index] ?? 0)}`;
    if (line.peaks) return `${line.label}: average ${chart.format(getAverage(line))}${peakText}`;
    const lastLabel = chart.isPast ? 'last' : 'current';
    const lastText = lastValue === null ? 'no recent data' : `${lastLabel} ${chart.format(lastValue)}`;
    return `${line.label}: ${lastText}${peakText}`;
  });
  const gaps = countGaps(chart);
  return `${parts.join('. ')}.${gaps === 0 ? '' : ` The data has ${formatPlural(gaps, 'gap')}.`}`;
};

/**
 * A row of a chart's table. `fromSeconds` is the start of the row's time range, and `values` has one entry per line.
 */
export type TableRow = { readonly fromSeconds: number; readonly values: readonly (number | null)[] };

/**
 * Converts a chart to at most `maxRows` rows, newest first. A row that covers several intervals has the worst value of
 * each line.
 */
export const tabulate = (chart: Chart, maxRows: number): TableRow[] => {
  const size = Math.max(1, Math.ceil(chart.times.length / maxRows));
  const result: TableRow[] = [];
  for (let end = chart.times.length; end > 0; end -= size) {
    const start = Math.max(0, end - size);
    const values = chart.lines.map((line) => {
      const rowValues = (line.peaks ?? line.values).slice(start, end).filter((value) => value !== null);
      return rowValues.length === 0 ? null : (chart.isLowWorse ? Math.min : Math.max)(...rowValues);
    });
    result.push({ fromSeconds: chart.times[start] ?? 0, values });
  }
  return result;
};

/**
 * Returns the indexes of values that have a gap on both sides. These need a dot, because a line would not show them.
 */
export const findIsolatedIndexes = (values: readonly (number | null | undefined)[]): number[] =>
  values.flatMap((value, index) =>
    value != null && values[index - 1] == null && values[index + 1] == null ? [index] : [],
  );

const getAverage = (line: ChartLine): number => {
  const measured = line.values.filter((value) => value !== null);
  return measured.reduce((sum, value) => sum + value, 0) / measured.length;
};

const findPeak = (line: ChartLine, sign: 1 | -1): { readonly value: number; readonly index: number } | null =>
  (line.peaks ?? line.values).reduce<{ value: number; index: number } | null>(
    (peak, value, index) =>
      value !== null && (peak === null || sign * value > sign * peak.value) ? { value, index } : peak,
    null,
  );

/** The number of points at the end of a chart that may not have been collected yet. */
const MAX_PENDING_POINTS = 4;

/** Counts the interruptions after the first value. Before that value, the subject may not have existed. */
const countGaps = (chart: Chart): number => {
  if (chart.isEmptyWhenIdle) return 0;
  const isEmpty = (index: number): boolean => chart.lines.every((line) => (line.values[index] ?? null) === null);
  const lastMeasured = chart.times.findLastIndex((_, index) => !isEmpty(index));
  const end = Math.max(lastMeasured, chart.times.length - MAX_PENDING_POINTS);
  return chart.times.filter((_, index) => index < end && isEmpty(index) && !isEmpty(index - 1)).length;
};
