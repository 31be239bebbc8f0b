/**
 * The metrics for which each replica keeps a long-term history. This file has no imports, so that the dashboard can use
 * it without loading any schemas.
 */

/** The number of days for which a replica keeps the metrics, at one sample per minute. */
export const TREND_DAYS = 60;

/**
 * The recorded metrics. `aggregation` determines how several samples are combined: `mean`, `least` (minimum) or `most`
 * (maximum).
 *
 * The history file stores the metrics in this order and has space for 15, so a new metric must be added at the end.
 */
export const TREND_METRICS = [
  {
    id: 'cpuPercent',
    title: 'CPU usage',
    unit: 'percent',
    aggregation: 'mean',
    meaning: 'Average across all CPUs of the host',
  },
  {
    id: 'memoryFreeBytes',
    title: 'Available memory',
    unit: 'bytes',
    aggregation: 'least',
    meaning: 'Memory available to processes on the host',
  },
  {
    id: 'diskFreeBytes',
    title: 'Free disk space',
    unit: 'bytes',
    aggregation: 'least',
    meaning: 'Free space on the disk that contains the data directory',
  },
  {
    id: 'daemonBytes',
    title: 'Daemon memory',
    unit: 'bytes',
    aggregation: 'most',
    meaning: 'Resident memory of quorated, excluding etcd',
  },
  {
    id: 'writesPerSecond',
    title: 'Writes per second',
    unit: 'count',
    aggregation: 'mean',
    meaning: 'Writes acknowledged by each replica',
  },
  {
    id: 'writeP99Ms',
    title: 'Write latency (p99)',
    unit: 'ms',
    aggregation: 'most',
    meaning: '99th percentile over 5-second windows',
  },
  {
    id: 'confirmedReadMs',
    title: 'Read latency',
    unit: 'ms',
    aggregation: 'most',
    meaning: 'Duration of a linearizable read',
  },
  {
    id: 'fsyncMs',
    title: 'Fsync latency',
    unit: 'ms',
    aggregation: 'mean',
    meaning: 'Time that etcd takes to sync its write-ahead log to disk',
  },
  {
    id: 'lagEntries',
    title: 'Commit lag',
    unit: 'count',
    aggregation: 'most',
    meaning: 'Number of Raft log entries by which the replica lags behind the leader',
  },
  {
    id: 'dbSizeBytes',
    title: 'Database size',
    unit: 'bytes',
    aggregation: 'most',
    meaning: 'Size of the etcd database on disk',
  },
] as const;
export type TrendMetric = (typeof TREND_METRICS)[number];

/** Combines several samples into one value, ignoring missing ones. Returns null if there are no valid samples. */
export const aggregateSamples = (
  values: readonly (number | null | undefined)[],
  aggregation: TrendMetric['aggregation'],
): number | null => {
  let sum = 0;
  let count = 0;
  let least = Number.POSITIVE_INFINITY;
  let most = Number.NEGATIVE_INFINITY;
  // This loop makes one pass without copying, because a month of history has about half a million values.
  for (const value of values) {
    if (typeof value !== 'number' || !Number.isFinite(value)) continue;
    sum += value;
    count += 1;
    least = Math.min(least, value);
    most = Math.max(most, value);
  }
  return count === 0 ? null : { mean: sum / count, least, most }[aggregation];
};
