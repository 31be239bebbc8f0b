import { expect, it } from 'vitest';
import { buildSparklinePath } from './sparkline-path';

it('breaks the line where a value is missing', () => {
  expect(buildSparklinePath([0, 4, null, 4, null, 0, 0], { width: 60, height: 20 })).toBe(
    'M0.0 16.0L10.0 4.0M30.0 4.0h0.1M50.0 16.0L60.0 16.0',
  );
});
it('returns an empty path without values, and a flat line at the bottom for zeros', () => {
  expect(buildSparklinePath([null, null], { width: 60, height: 20 })).toBe('');
  expect(buildSparklinePath([0, 0], { width: 60, height: 20 })).toBe('M0.0 16.0L60.0 16.0');
});
