import { describe, expect, it } from 'vitest';
import { interleave, toMetricRow } from './interleaved';

const metric = {
  label: 'a start',
  format: (value: number) => `${value} ms`,
  target: { ratio: 0.5, baseline: 'abcdef0' },
};
const current = { name: 'this build', values: [40, 900, 50] };

describe('interleaved benchmarks', () => {
  it('reverses the order of the builds in every other round', () => {
    expect(interleave(['a', 'b'], 3)).toEqual(['a', 'b', 'b', 'a', 'a', 'b']);
    expect(interleave(['a'], 2)).toEqual(['a', 'a']);
  });

  it('compares the ratio of the medians with the target ratio', () => {
    const row = { label: 'a start, median of 3', measured: '50 ms' };
    expect(toMetricRow(metric, current, { name: 'abcdef0', values: [100, 100, 1] })).toEqual({
      ...row,
      comparison: 'abcdef0 100 ms, ratio 0.50 (≤ 0.5)',
      verdict: 'met',
    });
    expect(toMetricRow(metric, current, { name: 'abcdef0', values: [99, 99, 99] }).verdict).toBe('missed');
  });

  it('gives no verdict without the baseline build that the target refers to', () => {
    expect(toMetricRow(metric, current, { name: '1234567', values: [10] })).toMatchObject({
      comparison: '1234567 10 ms, ratio 5.00',
      verdict: 'informs',
    });
    expect(toMetricRow(metric, current, null)).toMatchObject({
      measured: '50 ms',
      comparison: '≤ 0.5 × the result of abcdef0',
      verdict: 'informs',
    });
  });

  it('applies an absolute limit with or without a baseline build', () => {
    const limited = { label: 'a start', format: String, limit: 50 };
    expect(toMetricRow(limited, current, null)).toMatchObject({ comparison: '≤ 50', verdict: 'met' });
    expect(toMetricRow({ ...limited, limit: 49 }, current, { name: '1234567', values: [10] })).toMatchObject({
      comparison: '≤ 49, 1234567 10',
      verdict: 'missed',
    });
  });
});
