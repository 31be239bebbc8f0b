import { expect, it } from 'vitest';
import { requireUnambiguousLatest } from './restore-from-bucket';

const snapshot = (generation: number, takenAtMs: number) => ({
  name: `g${generation}`,
  folder: 'cluster/',
  generation,
  manifest: { takenAtMs },
});

it('rejects the choice if the newest snapshot does not have the highest generation', () => {
  expect(() => requireUnambiguousLatest([snapshot(3, 20), snapshot(2, 10)])).not.toThrow();
  expect(() => requireUnambiguousLatest([snapshot(3, 10), snapshot(2, 20)])).toThrow(
    'g2 (generation 2) has the latest date',
  );
});

it('ignores the dates within one lineage, but not between two clones of one generation', () => {
  expect(() => requireUnambiguousLatest([snapshot(2, 10), snapshot(2, 20)])).not.toThrow();
  expect(() => requireUnambiguousLatest([snapshot(2, 10), { ...snapshot(2, 20), folder: 'clone/' }])).toThrow(
    'cannot determine',
  );
});
