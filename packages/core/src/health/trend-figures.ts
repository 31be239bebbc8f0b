/** The figures that each replica keeps for weeks. Plain data, so that a page takes them without any schema. */

/** So long a replica keeps them, one row a minute. */
export const TREND_DAYS = 60;

/** `ofMany`: what stands for several minutes. A file holds them in this order: a new one goes to the end, and fifteen fit. */
export const TREND_FIGURES = [
  {
    id: 'cpuPercent',
    title: 'CPU usage',
    unit: 'percent',
    ofMany: 'mean',
    meaning: 'Average across all CPUs of the host',
  },
  {
    id: 'memoryFreeBytes',
    title: 'Available memory',
    unit: 'bytes',
    ofMany: 'least',
    meaning: 'Memory available to processes on the host',
  },
  {
    id: 'diskFreeBytes',
    title: 'Free disk space',
    unit: 'bytes',
    ofMany: 'least',
    meaning: 'Free space on the disk that contains the data directory',
  },
  {
    id: 'daemonBytes',
    title: 'Daemon memory',
    unit: 'bytes',
    ofMany: 'most',
    meaning: 'Resident memory of quorated, excluding etcd',
  },
  {
    id: 'writesPerSecond',
    title: 'Writes per second',
    unit: 'count',
    ofMany: 'mean',
    meaning: 'Writes acknowledged by each replica',
  },
  {
    id: 'writeP99Ms',
    title: 'Write latency (p99)',
    unit: 'ms',
    ofMany: 'most',
    meaning: '99th percentile over 5-second windows',
  },
  {
    id: 'confirmedReadMs',
    title: 'Read latency',
    unit: 'ms',
    ofMany: 'most',
    meaning: 'Duration of a linearizable read',
  },
  {
    id: 'fsyncMs',
    title: 'Fsync latency',
    unit: 'ms',
    ofMany: 'mean',
    meaning: 'Time that etcd takes to sync its write-ahead log to disk',
  },
  {
    id: 'lagEntries',
    title: 'Commit lag',
    unit: 'count',
    ofMany: 'most',
    meaning: 'Number of Raft log entries by which the replica lags behind the leader',
  },
  {
    id: 'dbSizeBytes',
    title: 'Database size',
    unit: 'bytes',
    ofMany: 'most',
    meaning: 'Size of the etcd database on disk',
  },
] as const;
export type TrendFigure = (typeof TREND_FIGURES)[number];

/** Of some values, the one that stands for all; null when none was measured. */
export const condense = (values: readonly (number | null | undefined)[], how: TrendFigure['ofMany']): number | null => {
  let sum = 0;
  let count = 0;
  let least = Number.POSITIVE_INFINITY;
  let most = Number.NEGATIVE_INFINITY;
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
