import { VM_METRICS } from '@quorate/core/api/history-metrics';
import { expect, it } from 'vitest';
import { getVmMetrics } from './samples';

it('derives rates, and reports unknown values and reset counters as not measured', () => {
  const counters = { diskReadBytes: 500, diskWrittenBytes: 0, networkReceivedBytes: 0, networkSentBytes: 0 };
  const previous = {
    ...counters,
    atMs: 0,
    cpuSeconds: 1,
    cpuWaitSeconds: 0,
    memoryBytes: 9,
    diskOperations: 0,
    diskSeconds: 0,
  };
  const changes = { atMs: 10_000, cpuSeconds: 11, cpuWaitSeconds: 2, diskReadBytes: 0, diskWrittenBytes: 100 };
  const latest = { ...previous, ...changes, diskOperations: 4, diskSeconds: 0.02 };
  const values = getVmMetrics(previous, latest, { cpus: 4, memoryBytes: 64 });
  expect(Object.fromEntries(VM_METRICS.map(({ id }, index) => [id, values[index]]))).toMatchObject({
    cpuPercent: 25,
    cpuCores: 1,
    cpuWaitPercent: 20,
    memoryUsedBytes: null,
    diskReadBytesPerSecond: null,
    diskWriteBytesPerSecond: 10,
    diskLatencyMs: 5,
  });
});
