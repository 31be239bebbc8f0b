/** Converts between the metrics of a replica (`TREND_METRICS`) and the values that the history stores. */
import type { TrendValues } from '@quorate/core/api/diagnostics';
import type { HistoryOutput } from '@quorate/core/api/history';
import { TREND_METRICS, type TrendMetric } from '@quorate/core/health/trend-metrics';
import type { HostUsage } from '@quorate/host/host-stats';
import { getIncrease, getRatio, type MetricValues } from '@quorate/kit/metric-summary';
import type { EtcdSample } from '../metrics/sampler';

type ReplicaSample = {
  readonly etcd: EtcdSample;
  readonly diskFreeBytes: number | null;
  readonly usage: HostUsage;
  readonly previousUsage: HostUsage;
};

/** The history keeps only maximums, so a metric whose minimum matters is stored with the opposite sign. */
const toStored = (value: number | null, { aggregation }: TrendMetric): number | null =>
  value !== null && aggregation === 'least' ? 0 - value : value;

/** Returns the values to record for one sample. */
export const toReplicaValues = ({ etcd, diskFreeBytes, usage, previousUsage }: ReplicaSample): MetricValues => {
  const idlePercent = getRatio(getIncrease(previousUsage.idleMs, usage.idleMs), usage.allMs - previousUsage.allMs, 100);
  const values: Record<TrendMetric['id'], number | null> = {
    cpuPercent: idlePercent === null ? null : Math.max(0, 100 - idlePercent),
    memoryFreeBytes: usage.availableBytes,
    diskFreeBytes,
    daemonBytes: usage.residentBytes,
    ...etcd,
  };
  return TREND_METRICS.map((metric) => toStored(values[metric.id], metric));
};

/** Selects for each metric the values that its `aggregation` declares. */
export const toTrendValues = (series: HistoryOutput['series']): TrendValues =>
  Object.fromEntries(
    TREND_METRICS.map((metric) => {
      const values = series[metric.id]?.[metric.aggregation === 'mean' ? 'average' : 'maximum'] ?? [];
      return [metric.id, values.map((value) => toStored(value, metric))];
    }),
  );
