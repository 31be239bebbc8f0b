// Statistics and formatting helpers for benchmark results.

/** Returns a percentile by the nearest-rank method, or NaN for an empty list. `fraction` is between 0 and 1. */
export const percentile = (values: readonly number[], fraction: number): number => {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.max(0, Math.ceil(fraction * sorted.length) - 1)] ?? Number.NaN;
};

/** Returns the median. For an even number of values, returns the lower of the two middle values. */
export const median = (values: readonly number[]): number => percentile(values, 0.5);

/** Formats milliseconds as "45 ms", or as "1.23 s" from one second up. */
export const formatMs = (ms: number): string => (ms >= 1_000 ? `${(ms / 1_000).toFixed(2)} s` : `${Math.round(ms)} ms`);
