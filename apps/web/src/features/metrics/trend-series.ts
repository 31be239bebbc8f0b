/** The figures of all replicas as charts, a line each, and the span that an address names. Pure. */
import type { TrendsOutput } from '@quorate/core/api/diagnostics';
import { TREND_DAYS, TREND_FIGURES } from '@quorate/core/health/trend-figures';
import { formatBytes, formatRoundTrip } from '../../lib/format';
import { BINARY_STEPS, type Chart, WHOLE_STEPS } from './chart-series';

/** `untilMs` null: until now, and going on. */
export type TrendSpan = { readonly minutes: number; readonly untilMs: number | null };

export const USUAL_MINUTES = 1_440;
export const MOST_MINUTES = TREND_DAYS * 1_440;
const LEAST_MINUTES = 10;

const UNITS = {
  percent: { format: (value: number) => `${Math.round(value)}%`, leastTop: 10, steps: WHOLE_STEPS },
  bytes: { format: (value: number) => formatBytes(Math.round(value)), leastTop: 4096, steps: BINARY_STEPS },
  count: { format: (value: number) => String(Math.round(value * 10) / 10), leastTop: 4, steps: WHOLE_STEPS },
  ms: { format: formatRoundTrip, leastTop: 1 },
};
const OF_MANY = { mean: 'average', least: 'minimum', most: 'maximum' } as const;

/** A replica that does not answer keeps its line, empty, so that the others keep their looks. */
export const buildTrendCharts = ({ from, stepSeconds, count, replicas }: TrendsOutput, isPast: boolean): Chart[] => {
  const times = Array.from({ length: count }, (_, step) => Date.parse(from) / 1000 + step * stepSeconds);
  return TREND_FIGURES.map(({ id, title, unit, ofMany, meaning }) => ({
    ...{ id, title, times, isPast, ...UNITS[unit] },
    meaning: `${meaning}. Each point is the ${OF_MANY[ofMany]} of its interval.`,
    isLowWorse: ofMany === 'least',
    lines: replicas.map(({ replica, metrics }) => ({
      key: replica,
      label: replica,
      values: times.map((_, step) => metrics?.[id]?.[step] ?? null),
    })),
  }));
};

/** Whatever an address says, a span that can be asked for. */
export const spanOf = (minutes: string | null, until: string | null): TrendSpan => {
  const untilMs = Date.parse(until ?? '');
  return {
    minutes: bounded(Number(minutes) || USUAL_MINUTES),
    untilMs: untilMs > 0 && untilMs < Date.UTC(9999) ? untilMs : null,
  };
};

/** The span between two times, in whole minutes. One that reaches the present goes on with it. */
export const spanBetween = (fromMs: number, untilMs: number, nowMs: number): TrendSpan => {
  const endMs = Math.ceil(untilMs / 60_000) * 60_000;
  return { minutes: bounded((endMs - fromMs) / 60_000), untilMs: endMs >= nowMs ? null : endMs };
};

const bounded = (minutes: number): number => Math.min(MOST_MINUTES, Math.max(LEAST_MINUTES, Math.ceil(minutes)));
