import { describe, expect, it } from 'vitest';
import { buildVmCharts } from './vm-series';

const sample = (seconds: number, cpuSeconds: number, diskReadBytes: number) => ({
  atMs: seconds * 1000,
  cpuSeconds,
  memoryBytes: 1,
  diskReadBytes,
  diskWrittenBytes: 0,
  networkReceivedBytes: 0,
  networkSentBytes: 0,
});

describe('buildVmCharts', () => {
  it('converts counters to rates, with a gap where the QEMU process restarted or was not running', () => {
    const [cpu, , disk] = buildVmCharts(
      [sample(0, 5, 0), sample(10, 15, 5_000), sample(20, 1, 9_000), sample(30, 2, 9_000), sample(900, 3, 9_000)],
      2,
    );
    expect(cpu?.lines[0]?.values).toEqual([50, null, 5, null]);
    expect(disk?.lines[0]?.values).toEqual([500, null, 0, null]);
  });
});
