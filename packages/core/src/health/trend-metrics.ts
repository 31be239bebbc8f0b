/**
 * The metrics for which each replica keeps a long-term history. This file has no imports, so that the dashboard can use
 * it without loading any schemas.
 */

/**
 * The recorded metrics. `aggregation` determines how several samples are combined: `mean`, `least` (minimum) or `most`
 * (maximum).
 *
 * The history stores the metrics in this order, so a new metric must be added at the end.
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
    meaning: 'Writes acknowledged by each control plane host',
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
    meaning: 'Number of Raft log entries by which the host lags behind the leader',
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
