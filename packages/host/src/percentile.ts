/** Returns the nearest-rank percentile of the values, or 0 if there are none. `fraction` is between 0 and 1. */
export const percentile = (values: readonly number[], fraction: number): number => {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.max(0, Math.ceil(fraction * sorted.length) - 1)] ?? 0;
};
