/** Estimates from its history when a storage pool will be full. The dashboard and the CLI show the same estimate. */
import type { HistoryOutput } from '../api/history';
import { formatBytes } from '../text/format';

/** The part of a pool's history to request for `forecastFull`. */
export const FORECAST_RANGE = { span: '14d', points: 336 } as const;

export type Forecast =
  | { readonly kind: 'full' | 'history-off' | 'not-enough-history' | 'not-growing' }
  /** `days` is the time until no space is free, and `basisDays` is the length of the history that gave the rate. */
  | { readonly kind: 'growing'; readonly bytesPerDay: number; readonly days: number; readonly basisDays: number };

type Point = { readonly day: number; readonly bytes: number };

const DAY_SECONDS = 86_400;
/** A shorter history would mistake a daily pattern, such as a nightly backup, for a trend. */
const MIN_DAYS = 1;
const MIN_POINTS = 6;
const RECENT_DAYS = 2;
/** The recent rate must exceed the overall rate by this factor, so that noise does not switch between them. */
const RECENT_MARGIN = 1.1;

/**
 * Extrapolates the growth of `usedBytes` linearly. The rate is that of the whole history, or that of the last two days
 * if it is clearly higher, so that a long calm period does not hide recent growth.
 *
 * @param history - The result of `history.pool` for `FORECAST_RANGE`, which ends now. For a pool that is not shared,
 *   it must be the history of one node, because the sum changes whenever a node connects or disconnects.
 * @param freeBytes - The space that is free now.
 */
export const forecastFull = (history: HistoryOutput, freeBytes: number): Forecast => {
  if (freeBytes <= 0) return { kind: 'full' };
  if (history.offReason !== null) return { kind: 'history-off' };
  const points = (history.series['usedBytes']?.average ?? []).flatMap((bytes, step) =>
    bytes === null ? [] : [{ day: ((step + 1 - history.count) * history.stepSeconds) / DAY_SECONDS, bytes }],
  );
  const recent = fitLine(points.filter(({ day }) => day >= -RECENT_DAYS));
  const overall = fitLine(points);
  // After an outage of the node, the last two days can be too short for a rate of their own.
  const isCurrent = recent !== null || points.some(({ day }) => day >= -MIN_DAYS);
  if (overall === null || !isCurrent) return { kind: 'not-enough-history' };
  const fit = recent && recent.bytesPerDay > Math.max(0, overall.bytesPerDay) * RECENT_MARGIN ? recent : overall;
  if (fit.bytesPerDay < 1) return { kind: 'not-growing' };
  return { kind: 'growing', ...fit, days: freeBytes / fit.bytesPerDay };
};

/** Describes a forecast for people, for example "Full in about 12 days (+2 GiB per day over the last 14 days)". */
export const describeForecast = (forecast: Forecast): string => {
  if (forecast.kind !== 'growing') return FORECAST_TEXTS[forecast.kind];
  const basisDays = Math.round(forecast.basisDays);
  const basis = basisDays === 1 ? 'day' : `${basisDays} days`;
  const rate = formatBytes(Math.round(forecast.bytesPerDay));
  return `${describeDaysLeft(forecast.days)} (+${rate} per day over the last ${basis})`;
};

const FORECAST_TEXTS = {
  full: 'Full now',
  'history-off': 'No forecast, because the metrics history is off',
  'not-enough-history': 'Not enough history for a forecast, which requires one day of recent data',
  'not-growing': 'Not growing',
} as const;

const describeDaysLeft = (days: number): string => {
  if (days < 2) return 'Full in less than 2 days';
  if (days < 60) return `Full in about ${Math.floor(days)} days`;
  return days <= 365 ? `Full in about ${Math.floor(days / 30)} months` : 'Not full within a year';
};

/**
 * Returns the median of the slopes between all pairs of points (the Theil-Sen estimator), which temporary files do not
 * distort. Returns null if the points are too few or cover too little time.
 */
const fitLine = (points: readonly Point[]) => {
  const basisDays = (points.at(-1)?.day ?? 0) - (points[0]?.day ?? 0);
  if (points.length < MIN_POINTS || basisDays < MIN_DAYS) return null;
  const slopes = points
    .flatMap((from, index) => points.slice(index + 1).map((to) => (to.bytes - from.bytes) / (to.day - from.day)))
    .sort((a, b) => a - b);
  return { bytesPerDay: slopes[Math.floor(slopes.length / 2)] ?? 0, basisDays };
};
