import { expect, it } from 'vitest';
import { GIB } from '../units';
import { evaluatePoolSpace } from './thresholds';

it.each([
  [10, 100, 'fine'],
  [9, 100, 'nearly-full'],
  [1, 100, 'full'],
  [100, 10_000, 'fine'],
  [2, 10_000, 'nearly-full'],
])('classifies a pool with %i of %i GiB free as %s', (free, total, verdict) => {
  expect(evaluatePoolSpace({ freeBytes: free * GIB, totalBytes: total * GIB })).toBe(verdict);
});
