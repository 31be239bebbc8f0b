/** Derives a VM's metrics from two consecutive samples of its counters. */

import { VM_METRICS, type VmMetricId } from '@quorate/core/api/history-metrics';
import type { VmSpec } from '@quorate/core/vms/vm';
import type { VmSample } from '@quorate/core/vms/vm-sample';
import { getIncrease, getRatio, type MetricValues } from '@quorate/kit/metric-summary';

/** Returns the average number of busy CPUs between two samples, or undefined if there is no earlier sample. */
export const getBusyCpus = (previous: VmSample | undefined, latest: VmSample): number | undefined =>
  previous === undefined || latest.atMs <= previous.atMs
    ? undefined
    : ((latest.cpuSeconds - previous.cpuSeconds) * 1_000) / (latest.atMs - previous.atMs);

/** Returns the values of `VM_METRICS`. A counter that has decreased, as after a disk was detached, gives null. */
export const getVmMetrics = (
  previous: VmSample,
  latest: VmSample,
  { cpus, memoryBytes }: Pick<VmSpec, 'cpus' | 'memoryBytes'>,
): MetricValues => {
  const increase = (counter: keyof VmSample) => getIncrease(previous[counter], latest[counter]);
  const perSecond = (counter: keyof VmSample) => getRatio(increase(counter), increase('atMs'), 1_000);
  // QEMU's own threads also use CPU time, so the share can exceed the VM's vCPUs.
  const toPercent = (share: number | null) => (share === null ? null : Math.min(100, 100 * share));
  const values: Record<VmMetricId, number | null> = {
    cpuPercent: toPercent(getRatio(perSecond('cpuSeconds'), cpus)),
    cpuWaitPercent: toPercent(perSecond('cpuWaitSeconds')),
    memoryUsedBytes: latest.guestMemoryBytes === undefined ? null : Math.min(memoryBytes, latest.guestMemoryBytes),
    memoryTotalBytes: memoryBytes,
    diskReadBytesPerSecond: perSecond('diskReadBytes'),
    diskWriteBytesPerSecond: perSecond('diskWrittenBytes'),
    diskLatencyMs: getRatio(increase('diskSeconds'), increase('diskOperations'), 1_000),
    networkReceiveBytesPerSecond: perSecond('networkReceivedBytes'),
    networkSendBytesPerSecond: perSecond('networkSentBytes'),
    cpuCores: perSecond('cpuSeconds'),
  };
  return VM_METRICS.map(({ id }) => values[id]);
};
