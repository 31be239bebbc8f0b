import type { MetricsOutput, MetricsPoint } from '@quorate/core/api/metrics';
import { describe, expect, it } from 'vitest';
import { buildCharts, findIsolatedIndexes, summarizeChart, tabulate } from './chart-series';

const point = (second: number, overrides: Partial<MetricsPoint> = {}): MetricsPoint => ({
  at: new Date(second * 1000).toISOString(),
  writes: null,
  confirmedReadMs: 1,
  fsyncMs: null,
  lag: {},
  dbSizeBytes: null,
  dbInUseBytes: null,
  leaderId: null,
  jobs: null,
  ...overrides,
});
const history = (points: MetricsPoint[]): MetricsOutput => ({
  replica: 'r1',
  stepSeconds: 5,
  quotaBytes: 1024,
  points,
});
const formatTime = (seconds: number) => `${seconds} s`;

describe('buildCharts', () => {
  it('leaves a gap instead of a zero where nothing was measured', () => {
    const { write } = buildCharts(history([point(0, { writes: { count: 1, p50Ms: 2, p99Ms: 3 } }), point(5)]), []);
    expect(write.lines.map((line) => line.values)).toEqual([
      [2, null],
      [3, null],
    ]);
  });

  it('inserts a gap where the replica recorded nothing for longer than one step', () => {
    const { read } = buildCharts(history([point(0), point(5), point(60)]), []);
    expect(read.times).toEqual([0, 5, 10, 60]);
    expect(read.lines[0]?.values).toEqual([1, 1, null, 1]);
  });

  it('builds one lag line per member, with a gap where the member has no data', () => {
    const { lag } = buildCharts(history([point(0, { lag: { a: 4 } }), point(5, { lag: { a: 2, b: 9 } })]), [
      { id: 'a', label: 'r1' },
      { id: 'b', label: 'r2' },
    ]);
    expect(lag.lines.map(({ label, values }) => [label, values])).toEqual([
      ['r1', [4, 2]],
      ['r2', [null, 9]],
    ]);
  });
});

describe('summarizeChart', () => {
  it('reports the current value, the worst value and the number of gaps', () => {
    const { read } = buildCharts(
      history([
        point(0, { confirmedReadMs: 40 }),
        point(5, { confirmedReadMs: null }),
        point(10, { confirmedReadMs: 2 }),
      ]),
      [],
    );
    expect(summarizeChart(read, formatTime)).toBe(
      'Read latency: current 2.0 ms, maximum 40 ms at 0 s. The data has 1 gap.',
    );
  });
  it('reports when there is no data or no recent data', () => {
    expect(summarizeChart(buildCharts(history([]), []).write, formatTime)).toBe('No data.');
    const { read } = buildCharts(history([point(0), point(5, { confirmedReadMs: null })]), []);
    expect(summarizeChart(read, formatTime)).toContain('no recent data, maximum 1.0 ms at 0 s');
  });
});

describe('tabulate', () => {
  it('returns rows newest first, with the worst value of the intervals in each row', () => {
    const points = [1, 9, null, 4, 2].map((ms, index) => point(index * 5, { confirmedReadMs: ms }));
    expect(tabulate(buildCharts(history(points), []).read, 3)).toEqual([
      { fromSeconds: 15, values: [4] },
      { fromSeconds: 5, values: [9] },
      { fromSeconds: 0, values: [1] },
    ]);
  });
});

describe('findIsolatedIndexes', () => {
  it('finds values that have a gap on both sides', () =>
    expect(findIsolatedIndexes([1, null, 2, 3, null, 4])).toEqual([0, 5]));
});
