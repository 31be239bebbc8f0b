import { expect, it } from 'vitest';
import { sparklinePath } from './sparkline-path';

it('draws a line that is broken where nothing was measured', () => {
  expect(sparklinePath([0, 4, null, 4, null, 0, 0], { width: 60, height: 20 })).toBe(
    'M0.0 16.0L10.0 4.0M30.0 4.0h0.1M50.0 16.0L60.0 16.0',
  );
});
it('draws nothing of nothing, and a flat line at the bottom of zeros', () => {
  expect(sparklinePath([null, null], { width: 60, height: 20 })).toBe('');
  expect(sparklinePath([0, 0], { width: 60, height: 20 })).toBe('M0.0 16.0L60.0 16.0');
});
