/**
 * The metrics for which the cluster keeps a history. This file has no imports, so that the dashboard can use it without
 * loading any schemas.
 *
 * Stored rows and reports hold the values of a subject in the order of its list. Add a new metric at the end.
 */

/** The number of days for which the history is kept, at its lowest resolution. */
export const HISTORY_DAYS = 366;
/** The interval between two samples of a VM or a host. */
export const SAMPLE_EVERY_MS = 10_000;

export type HistoryUnit = 'percent' | 'bytes' | 'bytesPerSecond' | 'ms' | 'count';
export type HistoryMetric<Id extends string = string> = {
  readonly id: Id;
  readonly title: string;
  readonly unit: HistoryUnit;
  readonly meaning: string;
};

const metric = <const Id extends string>(id: Id, unit: HistoryUnit, [title, meaning]: readonly [string, string]) =>
  ({ id, title, unit, meaning }) satisfies HistoryMetric<Id>;

export const VM_METRICS = [
  metric('cpuPercent', 'percent', ['CPU usage', "CPU time used, as a share of the VM's vCPUs"]),
  metric('cpuWaitPercent', 'percent', ['CPU wait', 'Share of time in which the vCPUs waited for a CPU of the host']),
  metric('memoryUsedBytes', 'bytes', ['Memory used', 'Memory in use as reported by the guest, excluding its caches']),
  metric('memoryTotalBytes', 'bytes', ['Memory size', 'Memory that the VM is running with']),
  metric('diskReadBytesPerSecond', 'bytesPerSecond', ['Disk read', "Data read from the VM's disks"]),
  metric('diskWriteBytesPerSecond', 'bytesPerSecond', ['Disk write', "Data written to the VM's disks"]),
  metric('diskLatencyMs', 'ms', ['Disk latency', 'Mean duration of a read, write or flush']),
  metric('networkReceiveBytesPerSecond', 'bytesPerSecond', ['Network in', 'Data received by the VM']),
  metric('networkSendBytesPerSecond', 'bytesPerSecond', ['Network out', 'Data sent by the VM']),
  metric('cpuCores', 'count', ['CPUs used', "CPU time used, as a number of the host's CPUs"]),
] as const;
export type VmMetricId = (typeof VM_METRICS)[number]['id'];

export const HOST_METRICS = [
  metric('cpuPercent', 'percent', ['CPU usage', 'Average across all CPUs of the host']),
  metric('cpuWaitPercent', 'percent', ['CPU wait', 'Share of time in which at least one task waited for a CPU']),
  metric('ioWaitPercent', 'percent', ['I/O wait', 'Share of CPU time that was idle while waiting for a disk']),
  metric('memoryUsedBytes', 'bytes', ['Memory used', 'Memory that is not available to new processes']),
  metric('memoryTotalBytes', 'bytes', ['Memory size', 'Memory of the host']),
  metric('diskReadBytesPerSecond', 'bytesPerSecond', ['Disk read', "Data read from the host's physical disks"]),
  metric('diskWriteBytesPerSecond', 'bytesPerSecond', ['Disk write', "Data written to the host's physical disks"]),
  metric('diskLatencyMs', 'ms', ['Disk latency', 'Mean duration of a read or write']),
  metric('networkReceiveBytesPerSecond', 'bytesPerSecond', ['Network in', 'Data received on physical interfaces']),
  metric('networkSendBytesPerSecond', 'bytesPerSecond', ['Network out', 'Data sent on physical interfaces']),
] as const;
export type HostMetricId = (typeof HOST_METRICS)[number]['id'];

export const POOL_METRICS = [
  metric('usedBytes', 'bytes', ['Used', "Space in use on the pool's storage"]),
  metric('totalBytes', 'bytes', ['Capacity', "Size of the pool's storage"]),
] as const;
export type PoolMetricId = (typeof POOL_METRICS)[number]['id'];
