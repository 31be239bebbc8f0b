import type { MetricsPoint } from '@quorate/core/api/metrics';
import { describe, expect, it } from 'vitest';
import { buildJobCharts, formatRate } from './job-series';

const point = (seconds: number, jobs: MetricsPoint['jobs']): MetricsPoint => ({
  at: new Date(seconds * 1_000).toISOString(),
  writes: null,
  confirmedReadMs: null,
  fsyncMs: null,
  lag: {},
  dbSizeBytes: null,
  dbInUseBytes: null,
  leaderId: null,
  jobs,
});
const idle = { enqueued: 0, succeeded: 0, failed: 0, pickupP50Ms: null, pickupP99Ms: null, running: 0 };

describe('buildJobCharts', () => {
  it('returns null if the replica had no jobs or reported no job metrics', () => {
    expect(buildJobCharts({ stepSeconds: 5, points: [point(0, idle), point(5, null)] })).toBeNull();
    expect(buildJobCharts({ stepSeconds: 5, points: [] })).toBeNull();
  });

  it('computes jobs per second, and leaves gaps where nothing was measured', () => {
    const points = [
      point(0, idle),
      point(5, { ...idle, enqueued: 10, succeeded: 5, pickupP50Ms: 1.5, pickupP99Ms: 4 }),
      point(10, null),
      point(30, idle),
    ];
    const [throughput, pickup] = buildJobCharts({ stepSeconds: 5, points }) ?? [];
    expect(throughput?.times).toEqual([0, 5, 10, 15, 30]);
    expect(throughput?.lines.map(({ label, values }) => [label, values])).toEqual([
      ['Enqueued', [0, 2, null, null, 0]],
      ['Succeeded', [0, 1, null, null, 0]],
      ['Failed', [0, 0, null, null, 0]],
    ]);
    expect(pickup?.lines.map(({ values }) => values)).toEqual([
      [null, 1.5, null, null, null],
      [null, 4, null, null, null],
    ]);
  });
});

describe('formatRate', () => {
  it.each([
    [0, '0/s'],
    [0.244, '0.24/s'],
    [1.25, '1.3/s'],
    [12.3, '12/s'],
    [4800, '4800/s'],
  ])('formats %d as %s', (rate, text) => {
    expect(formatRate(rate)).toBe(text);
  });
});
