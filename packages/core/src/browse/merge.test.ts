import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { mergeSorted, type Pair } from './merge';

type Item = { key: string; of: number };
async function* pagesOf(
  keys: readonly number[],
  size: number,
  of: number,
  ended: number[] = [],
): AsyncGenerator<Item[]> {
  try {
    for (let at = 0; at < keys.length; at += size) {
      yield [];
      yield keys.slice(at, at + size).map((key) => ({ key: String(key).padStart(6, '0'), of }));
    }
  } finally {
    ended.push(of);
  }
}
const collect = async (merged: AsyncIterable<readonly Pair<Item>[]>) => {
  const all: Pair<Item>[] = [];
  for await (const pairs of merged) all.push(...pairs);
  return all;
};
const sorted = fc.uniqueArray(fc.nat(200), { maxLength: 60 }).map((keys) => keys.toSorted((one, other) => one - other));
const size = fc.integer({ min: 1, max: 7 });

describe('two sorted streams', () => {
  it('come together key by key, whatever their pages', async () => {
    await fc.assert(
      fc.asyncProperty(sorted, sorted, size, size, async (left, right, one, other) => {
        const pairs = await collect(mergeSorted(pagesOf(left, one, 1), pagesOf(right, other, 2)));
        const wanted = [...new Set([...left, ...right])].toSorted((a, b) => a - b);
        expect(pairs.map(({ key }) => Number(key))).toEqual(wanted);
        expect(pairs.map(({ before }) => before !== null)).toEqual(wanted.map((key) => left.includes(key)));
        expect(pairs.map(({ after }) => after !== null)).toEqual(wanted.map((key) => right.includes(key)));
        expect(
          pairs.every(({ key, before, after }) => (before?.key ?? key) === key && (after?.key ?? key) === key),
        ).toBe(true);
      }),
    );
  });

  it('end with their reader', async () => {
    const ended: number[] = [];
    for await (const pairs of mergeSorted(pagesOf([1, 2, 3], 1, 1, ended), pagesOf([1, 2, 3], 1, 2, ended))) {
      expect(pairs.length).toBeGreaterThan(0);
      break;
    }
    expect(ended.toSorted()).toEqual([1, 2]);
  });
});
