/** Exports the current load of hosts and the space of storage pools in the Prometheus text format. */
import type { HostLoadOutput } from '@quorate/core/api/history';
import { type HistoryUnit, HOST_METRICS, type HostMetricId } from '@quorate/core/api/history-metrics';
import { Gauge, Registry } from 'prom-client';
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
} as const satisfies Record<HostMetricId, string>;

/** Prometheus uses ratios and seconds. */
const DIVISORS: Partial<Record<HistoryUnit, number>> = { percent: 100, ms: 1_000 };

export const renderLoadMetrics = async (
  hosts: HostLoadOutput['hosts'],
  pools: readonly PoolUsage[],
): Promise<string> => {
  const registry = new Registry();
  const registers = [registry];
  for (const { id, title, unit, meaning } of HOST_METRICS) {
    const help = `${title}, averaged over one minute. ${meaning}.`;
    const gauge = new Gauge({ name: HOST_GAUGES[id], help, labelNames: ['host'], registers });
    for (const { name, metrics } of hosts)
      if (metrics[id] !== undefined) gauge.set({ host: name }, metrics[id] / (DIVISORS[unit] ?? 1));
  }
  const createPoolGauge = (name: string, help: string) =>
    new Gauge({ name, help: `${help} The node is empty for a shared pool.`, labelNames: ['pool', 'node'], registers });
  const used = createPoolGauge('quorate_pool_used_bytes', "Space in use on the pool's storage, in bytes.");
  const size = createPoolGauge('quorate_pool_size_bytes', "Size of the pool's storage, in bytes.");
  for (const { pool, node, usedBytes, totalBytes } of pools) {
    used.set({ pool: pool.name, node: node ?? '' }, usedBytes);
    size.set({ pool: pool.name, node: node ?? '' }, totalBytes);
  }
  return `\n${await registry.metrics()}`;
};
