/** Exports the current load of hosts and the space of storage pools in the Prometheus text format. */
import type { HostLoadOutput } from '@quorate/core/api/history';
import { type HistoryUnit, HOST_METRICS, type HostMetricId } from '@quorate/core/api/history-metrics';
import { Registry } from 'prom-client';
import type { GaugeName } from '../../../platform/metrics/catalog';
import { createGauge } from '../../../platform/metrics/registry';
import type { PoolUsage } from '../health/pool-monitor';

const HOST_GAUGES = {
  cpuPercent: 'quorate_host_cpu_usage_ratio',
  cpuWaitPercent: 'quorate_host_cpu_wait_ratio',
  ioWaitPercent: 'quorate_host_io_wait_ratio',
  memoryUsedBytes: 'quorate_host_memory_used_bytes',
  memoryTotalBytes: 'quorate_host_memory_size_bytes',
  diskReadBytesPerSecond: 'quorate_host_disk_read_bytes_per_second',
  diskWriteBytesPerSecond: 'quorate_host_disk_written_bytes_per_second',
  diskLatencyMs: 'quorate_host_disk_latency_seconds',
  networkReceiveBytesPerSecond: 'quorate_host_network_received_bytes_per_second',
  networkSendBytesPerSecond: 'quorate_host_network_sent_bytes_per_second',
} as const satisfies Record<HostMetricId, GaugeName>;

/** Prometheus uses ratios and seconds. */
const DIVISORS: Partial<Record<HistoryUnit, number>> = { percent: 100, ms: 1_000 };

export const renderLoadMetrics = async (
  hosts: HostLoadOutput['hosts'],
  pools: readonly PoolUsage[],
): Promise<string> => {
  const registry = new Registry();
  for (const { id, unit } of HOST_METRICS) {
    const gauge = createGauge(registry, HOST_GAUGES[id]);
    for (const { name, metrics } of hosts)
      if (metrics[id] !== undefined) gauge.set({ host: name }, metrics[id] / (DIVISORS[unit] ?? 1));
  }
  const used = createGauge(registry, 'quorate_pool_used_bytes');
  const size = createGauge(registry, 'quorate_pool_size_bytes');
  for (const { pool, node, usedBytes, totalBytes } of pools) {
    used.set({ pool: pool.name, node: node ?? '' }, usedBytes);
    size.set({ pool: pool.name, node: node ?? '' }, totalBytes);
  }
  return `\n${await registry.metrics()}`;
};
