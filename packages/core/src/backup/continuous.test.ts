import { describe, expect, it } from 'vitest';
import { type ContinuousRow, continuousStatusOf, createSuperfluousTest } from './continuous';

const ROW: ContinuousRow = {
  v: 1,
  replica: 'n0',
  place: 's3:b',
  generation: 1,
  after: '1',
  upTo: '9',
  base: 's.db',
  completeAtMs: 99_000,
  sinceMs: 0,
  lagMs: 1_100,
  atMs: 100_000,
  problem: null,
};

describe('the continuous copy', () => {
  it('is as far behind as was measured, and ever further when nobody tells of it, it fails or has no base', () => {
    expect(continuousStatusOf(ROW, 109_000)).toMatchObject({ lagMs: 1_100, isBehind: false, problem: null });
    expect(continuousStatusOf(ROW, 140_000)).toMatchObject({
      lagMs: 41_000,
      isBehind: true,
      problem: 'no replica is uploading changes',
    });
    expect(continuousStatusOf({ ...ROW, problem: 'denied' }, 104_000)).toMatchObject({ lagMs: 5_000, isBehind: false });
    expect(continuousStatusOf({ ...ROW, base: null, completeAtMs: null }, 100_000)).toMatchObject({
      lagMs: 100_000,
      isBehind: true,
    });
  });

  it('keeps what follows the two newest snapshots of each generation, and all of the present one until it has one', () => {
    const isSuperfluous = createSuperfluousTest(
      [10n, 30n, 20n].map((revision) => ({ generation: 2, revision })),
      3,
    );
    const of = (generation: number, last: bigint) => isSuperfluous({ generation, first: 1n, last });
    expect([of(2, 20n), of(2, 21n), of(1, 99n), of(3, 1n)]).toEqual([true, false, true, false]);
  });
});
