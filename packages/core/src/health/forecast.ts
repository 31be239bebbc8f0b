/** Forecasts when the etcd database will reach its quota, for the DATABASE_NEARLY_FULL health check and the API. */

export type SizePoint = { readonly atMs: number; readonly inUseBytes: number };

/**
 * The minimum time that the points must cover. A shorter period shows only the sawtooth pattern of writes and hourly
 * compactions.
 */
export const FORECAST_MIN_MS = 2 * 3_600_000;
const FORECAST_MIN_POINTS = 30;
/** A linear forecast beyond this time is meaningless. */
export const FORECAST_MAX_MS = 365 * 86_400_000;
const POINT_INTERVAL_MS = 120_000;
const MAX_POINTS = 720;

/** Adds a measurement to the input of `forecastFull`. It keeps one point every two minutes, for one day. */
export const addSizePoint = (points: readonly SizePoint[], point: SizePoint): readonly SizePoint[] =>
  Math.abs(point.atMs - (points.at(-1)?.atMs ?? 0)) < POINT_INTERVAL_MS
    ? points
    : [...points, point].slice(-MAX_POINTS);

/**
 * Estimates the time until the used space reaches the quota, with a least-squares line through the points. The forecast
 * uses the bytes in use instead of the file size, because the file grows only when it has no free pages left.
 *
 * @param points - The measurements, oldest first.
 * @returns Milliseconds, or 0 if the quota is already reached. Null if there is too little data, if the database is not
 *   growing, or if the result exceeds `FORECAST_MAX_MS`.
 */
export const forecastFull = (points: readonly SizePoint[], quotaBytes: number): number | null => {
  const first = points[0];
  const last = points.at(-1);
  if (first === undefined || last === undefined) return null;
  if (last.inUseBytes >= quotaBytes) return 0;
  if (points.length < FORECAST_MIN_POINTS || last.atMs - first.atMs < FORECAST_MIN_MS) return null;
  const meanMs = mean(points.map(({ atMs }) => atMs - first.atMs));
  const meanBytes = mean(points.map(({ inUseBytes }) => inUseBytes));
  let covariance = 0;
  let variance = 0;
  for (const { atMs, inUseBytes } of points) {
    const deviationMs = atMs - first.atMs - meanMs;
    covariance += deviationMs * (inUseBytes - meanBytes);
    variance += deviationMs * deviationMs;
  }
  const bytesPerMs = covariance / variance;
  if (!(bytesPerMs > 0)) return null;
  const fittedBytes = meanBytes + bytesPerMs * (last.atMs - first.atMs - meanMs);
  // If the latest point is above the line, the forecast starts from that point.
  const leftMs = Math.max(0, (quotaBytes - Math.max(fittedBytes, last.inUseBytes)) / bytesPerMs);
  return leftMs > FORECAST_MAX_MS ? null : Math.round(leftMs);
};

const mean = (values: readonly number[]): number => values.reduce((sum, value) => sum + value, 0) / values.length;
