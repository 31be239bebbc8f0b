import { describe, expect, it } from 'vitest';
import { type Chart, findIsolatedIndexes, summarizeChart, tabulate, UNITS } from './chart-series';

const createChart = (values: readonly (number | null)[]): Chart => ({
  id: 'read',
  title: 'Read latency',
  meaning: '',
  pointLabel: '',
  times: values.map((_, index) => index * 5),
  lines: [{ key: 'read', label: 'Read latency', values }],
  ...UNITS.ms,
});
const formatTime = (seconds: number) => `${seconds} s`;

describe('summarizeChart', () => {
  it('reports the current value, the worst value and the number of gaps', () => {
    const read = createChart([40, null, 2]);
    expect(summarizeChart(read, formatTime)).toBe(
      'Read latency: current 2.0 ms, maximum 40 ms at 0 s. The data has 1 gap.',
    );
  });
  it('reports when there is no data or no recent data', () => {
    expect(summarizeChart(createChart([]), formatTime)).toBe('No data.');
    const read = createChart([1, null]);
    expect(summarizeChart(read, formatTime)).toContain('no recent data, maximum 1.0 ms at 0 s');
  });
});

describe('tabulate', () => {
  it('returns rows newest first, with the worst value of the intervals in each row', () => {
    expect(tabulate(createChart([1, 9, null, 4, 2]), 3)).toEqual([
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
