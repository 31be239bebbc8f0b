import { expect, it } from 'vitest';
import { requireOneLatest } from './restore-from-bucket';

const snapshot = (generation: number, takenAtMs: number) => ({
  name: `g${generation}`,
  generation,
  manifest: { takenAtMs },
});

it('does not choose between a higher generation and a later snapshot', () => {
  expect(() => requireOneLatest([snapshot(3, 20), snapshot(2, 10)])).not.toThrow();
  expect(() => requireOneLatest([snapshot(3, 10), snapshot(2, 20)])).toThrow('g2 (generation 2) is the latest');
});
