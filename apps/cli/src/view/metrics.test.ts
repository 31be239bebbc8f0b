import { expect, it } from 'vitest';
import { drawSparkline } from './metrics';

it('draws a sparkline with gaps for missing values', () => {
  expect(drawSparkline([0, null, 7, 3.5])).toBe('▁ █▅');
  expect(drawSparkline([])).toBe('');
});
