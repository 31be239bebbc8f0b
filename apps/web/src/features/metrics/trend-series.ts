/** Builds the charts of the Metrics history panel, with one line per replica, and computes the panel's time range. */
import type { TrendsOutput } from '@quorate/core/api/diagnostics';
import { TREND_DAYS, TREND_METRICS } from '@quorate/core/health/trend-metrics';
import { formatBytes, formatRoundTrip } from '../../lib/format';
import { BINARY_STEPS, type Chart, INTEGER_STEPS } from './chart-series';

/**
 * A time range of `minutes` that ends at `untilMs` (Unix milliseconds). If `untilMs` is null, the range follows the
 * current time.
 */
export type TrendSpan = { readonly minutes: number; readonly untilMs: number | null };

/** The default time range, one day. */
export const DEFAULT_MINUTES = 1_440;
/** The longest time range, which equals the retention period. */
export const MAX_MINUTES = TREND_DAYS * 1_440;
const MIN_MINUTES = 10;

const UNITS = {
  percent: { format: (value: number) => `${Math.round(value)}%`, minAxisMax: 10, steps: INTEGER_STEPS },
  bytes: { format: (value: number) => formatBytes(Math.round(value)), minAxisMax: 4096, steps: BINARY_STEPS },
  count: { format: (value: number) => String(Math.round(value * 10) / 10), minAxisMax: 4, steps: INTEGER_STEPS },
  ms: { format: formatRoundTrip, minAxisMax: 1 },
};
const AGGREGATION_LABELS = { mean: 'average', least: 'minimum', most: 'maximum' } as const;

/**
 * Builds one chart per metric. A replica that did not respond keeps an empty line, so that the other lines keep their
 * styles.
 */
export const buildTrendCharts = ({ from, stepSeconds, count, replicas }: TrendsOutput, isPast: boolean): Chart[] => {
  const times = Array.from({ length: count }, (_, step) => Date.parse(from) / 1000 + step * stepSeconds);
  return TREND_METRICS.map(({ id, title, unit, aggregation, meaning }) => ({
    ...{ id, title, times, isPast, ...UNITS[unit] },
    meaning: `${meaning}. Each point is the ${AGGREGATION_LABELS[aggregation]} of its interval.`,
    isLowWorse: aggregation === 'least',
    lines: replicas.map(({ replica, metrics }) => ({
      key: replica,
      label: replica,
      values: times.map((_, step) => metrics?.[id]?.[step] ?? null),
    })),
  }));
};

/**
 * Parses the `minutes` and `until` URL parameters. Invalid values are replaced or clamped, so the result is always a
 * valid range.
 */
export const parseSpan = (minutes: string | null, until: string | null): TrendSpan => {
  const untilMs = Date.parse(until ?? '');
  return {
    minutes: clampMinutes(Number(minutes) || DEFAULT_MINUTES),
    untilMs: untilMs > 0 && untilMs < Date.UTC(9999) ? untilMs : null,
  };
};

/**
 * Returns the range between two times, rounded to whole minutes. A range that reaches `nowMs` follows the current time.
 */
export const spanBetween = (fromMs: number, untilMs: number, nowMs: number): TrendSpan => {
  const endMs = Math.ceil(untilMs / 60_000) * 60_000;
  return { minutes: clampMinutes((endMs - fromMs) / 60_000), untilMs: endMs >= nowMs ? null : endMs };
};

const clampMinutes = (minutes: number): number => Math.min(MAX_MINUTES, Math.max(MIN_MINUTES, Math.ceil(minutes)));
