import { describe, expect, it } from 'vitest';
import { formatMs, median, percentile } from './stats';

describe('benchmark statistics', () => {
  it('computes percentiles with the nearest-rank method', () => {
    const values = [5, 1, 4, 2, 3];
    expect(median(values)).toBe(3);
    expect(percentile(values, 0.99)).toBe(5);
    expect(percentile(values, 0)).toBe(1);
  });

  it('returns NaN for an empty list', () => {
    expect(median([])).toBeNaN();
  });

  it('formats durations below one second in milliseconds, and longer durations in seconds', () => {
    expect(formatMs(999.4)).toBe('999 ms');
    expect(formatMs(1_234)).toBe('1.23 s');
  });
});
