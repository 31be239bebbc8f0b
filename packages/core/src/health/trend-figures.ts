/** The figures that each replica keeps for weeks. Plain data, so that a page takes them without any schema. */

/** So long a replica keeps them, one row a minute. */
export const TREND_DAYS = 60;

/** `ofMany`: what stands for several minutes. A file holds them in this order: a new one goes to the end, and fifteen fit. */
export const TREND_FIGURES = [
  { id: 'cpuPercent', title: 'Processors busy', unit: 'percent', ofMany: 'mean', meaning: 'All processors of the host' },
  { id: 'memoryFreeBytes', title: 'Memory free', unit: 'bytes', ofMany: 'least', meaning: 'What programs on the host could still take' },
  { id: 'diskFreeBytes', title: 'Disk free', unit: 'bytes', ofMany: 'least', meaning: 'On the disk of the data directory' },
  { id: 'daemonBytes', title: 'Memory of quorated', unit: 'bytes', ofMany: 'most', meaning: 'Resident, without its etcd' },
  { id: 'writesPerSecond', title: 'Writes a second', unit: 'count', ofMany: 'mean', meaning: 'Acknowledged through each replica' },
  { id: 'writeP99Ms', title: 'Slow writes', unit: 'ms', ofMany: 'most', meaning: 'The p99 of five seconds' },
  { id: 'confirmedReadMs', title: 'Confirmed read', unit: 'ms', ofMany: 'most', meaning: 'A read that a majority confirms' },
  { id: 'fsyncMs', title: 'Disk sync', unit: 'ms', ofMany: 'mean', meaning: 'Until etcd has its log on the disk' },
  { id: 'lagEntries', title: 'Commit lag', unit: 'count', ofMany: 'most', meaning: 'Log entries behind the leader' },
  { id: 'dbSizeBytes', title: 'Database size', unit: 'bytes', ofMany: 'most', meaning: 'On disk' },
] as const;
export type TrendFigure = (typeof TREND_FIGURES)[number];

/** Of some values, the one that stands for all; null when none was measured. */
export const condense = (values: readonly (number | null | undefined)[], how: TrendFigure['ofMany']): number | null => {
  let [sum, count, least, most] = [0, 0, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY];
  // A month is half a million of them: one pass, no copy.
  for (const value of values) {
    if (typeof value !== 'number' || !Number.isFinite(value)) continue;
    sum += value;
    count += 1;
    least = Math.min(least, value);
    most = Math.max(most, value);
  }
  return count === 0 ? null : { mean: sum / count, least, most }[how];
};
