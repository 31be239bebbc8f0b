/** Builds the charts of the stored history of VMs, hosts, storage pools and replicas. */
import type { TrendsOutput } from '@quorate/core/api/diagnostics';
import type { HistoryOutput } from '@quorate/core/api/history';
import type { HistoryUnit, HostMetricId, PoolMetricId, VmMetricId } from '@quorate/core/api/history-metrics';
import { TREND_METRICS } from '@quorate/core/health/trend-metrics';
import { formatSpan } from '../../lib/format';
import { type Chart, UNITS } from './chart-series';

/** The time axis of a history response. */
export type Steps = Pick<HistoryOutput, 'from' | 'stepSeconds' | 'count'>;

type ChartDefinition<Id extends string> = Pick<Chart, 'title' | 'meaning' | 'isEmptyWhenIdle'> & {
  readonly unit: HistoryUnit;
  /** The label of each metric's line. */
  readonly lines: Partial<Record<Id, string>>;
  /** A metric that is drawn as the limit of the others, without a maximum. */
  readonly limit?: Id;
};

const DISK_LINES = { diskReadBytesPerSecond: 'Read', diskWriteBytesPerSecond: 'Write' };
const NETWORK_LINES = { networkReceiveBytesPerSecond: 'In', networkSendBytesPerSecond: 'Out' };
const MEMORY = {
  title: 'Memory',
  unit: 'bytes',
  lines: { memoryUsedBytes: 'Used', memoryTotalBytes: 'Size' },
  limit: 'memoryTotalBytes',
} as const;
const CPU_USAGE = { title: 'CPU usage', unit: 'percent', lines: { cpuPercent: 'Usage' } } as const;
const THROUGHPUT = { title: 'Disk throughput', unit: 'bytesPerSecond', lines: DISK_LINES } as const;
const LATENCY = {
  title: 'Disk latency',
  unit: 'ms',
  lines: { diskLatencyMs: 'Latency' },
  isEmptyWhenIdle: true,
} as const;
const NETWORK = { title: 'Network traffic', unit: 'bytesPerSecond', lines: NETWORK_LINES } as const;

export const VM_CHARTS: readonly ChartDefinition<VmMetricId>[] = [
  { ...CPU_USAGE, meaning: '100% means that all vCPUs are fully used.' },
  {
    title: 'CPU wait',
    unit: 'percent',
    lines: { cpuWaitPercent: 'Wait' },
    meaning: 'Time in which the vCPUs waited for a CPU of the host (steal time).',
  },
  { ...MEMORY, meaning: 'Usage as reported by the guest, excluding its caches.' },
  { ...THROUGHPUT, meaning: "Total for all of the VM's disks." },
  { ...LATENCY, meaning: 'Mean duration of a read, write or flush. Idle disks have no value.' },
  { ...NETWORK, meaning: "Total for all of the VM's NICs." },
];

export const HOST_CHARTS: readonly ChartDefinition<HostMetricId>[] = [
  { ...CPU_USAGE, meaning: 'All processes of the host, averaged across its CPUs.' },
  {
    title: 'CPU and I/O wait',
    unit: 'percent',
    lines: { cpuWaitPercent: 'CPU', ioWaitPercent: 'I/O' },
    meaning: 'Time in which tasks waited for a CPU, or CPUs waited for a disk.',
  },
  { ...MEMORY, meaning: 'Memory that is not available to new processes.' },
  { ...THROUGHPUT, meaning: "Total for the host's physical disks." },
  { ...LATENCY, meaning: 'Mean duration of a read or write. Idle disks have no value.' },
  { ...NETWORK, meaning: "Total for the host's physical interfaces." },
];

export const POOL_CHARTS: readonly ChartDefinition<PoolMetricId>[] = [
  {
    title: 'Used space',
    unit: 'bytes',
    lines: { usedBytes: 'Used', totalBytes: 'Capacity' },
    limit: 'totalBytes',
    meaning:
      'All data on the storage. Unless the pool is shared or a host is selected, the lines add up all connected hosts, so they drop while a host is down.',
  },
];

/** Builds one chart per definition. A metric that the response lacks gets a line without values. */
export const buildHistoryCharts = (
  definitions: readonly ChartDefinition<string>[],
  history: HistoryOutput | undefined,
): Chart[] => {
  if (history === undefined) return [];
  const times = listTimes(history);
  const pointLabel = `${formatSpan(history.stepSeconds * 1000)} average`;
  return definitions.map(({ title, meaning, unit, lines, limit, isEmptyWhenIdle = false }) => ({
    ...{ id: title, title, meaning, times, pointLabel, isEmptyWhenIdle, ...UNITS[unit] },
    lines: Object.entries(lines).map(([key, label = key]) => {
      const series = history.series[key];
      const values = series?.average ?? times.map(() => null);
      return key === limit ? { key, label, values, isLimit: true } : { key, label, values, peaks: series?.maximum };
    }),
  }));
};

const AGGREGATION_LABELS = { mean: 'average', least: 'minimum', most: 'maximum' } as const;

/**
 * Builds one chart per replica metric. A replica that did not respond keeps an empty line, so that the other lines keep
 * their styles.
 */
export const buildTrendCharts = (trends: TrendsOutput): Chart[] => {
  const times = listTimes(trends);
  return TREND_METRICS.map(({ id, title, unit, aggregation, meaning }) => ({
    ...{ id, title, times, ...UNITS[unit] },
    meaning: `${meaning}. Each point is the ${AGGREGATION_LABELS[aggregation]} of its interval.`,
    pointLabel: `${formatSpan(trends.stepSeconds * 1000)} ${AGGREGATION_LABELS[aggregation]}`,
    isLowWorse: aggregation === 'least',
    lines: trends.replicas.map(({ replica, metrics }) => ({
      key: replica,
      label: replica,
      values: times.map((_, step) => metrics?.[id]?.[step] ?? null),
    })),
  }));
};

const listTimes = ({ from, stepSeconds, count }: Steps): number[] =>
  Array.from({ length: count }, (_, step) => Date.parse(from) / 1000 + step * stepSeconds);
