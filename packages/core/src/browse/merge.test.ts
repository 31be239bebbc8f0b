import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { mergeSorted, type Pair } from './merge';

type Item = { key: string; streamId: number };
/**
 * Yields the keys in pages, with an empty page before each. Appends `streamId` to `closed` when the stream is closed.
 */
async function* generatePages(
  keys: readonly number[],
  size: number,
  streamId: number,
  closed: number[] = [],
): AsyncGenerator<Item[]> {
  try {
    for (let offset = 0; offset < keys.length; offset += size) {
      yield [];
      yield keys.slice(offset, offset + size).map((key) => ({ key: String(key).padStart(6, '0'), streamId }));
    }
  } finally {
    closed.push(streamId);
  }
}
const collect = async (merged: AsyncIterable<readonly Pair<Item>[]>) => {
  const all: Pair<Item>[] = [];
  for await (const pairs of merged) all.push(...pairs);
  return all;
};
const sorted = fc.uniqueArray(fc.nat(200), { maxLength: 60 }).map((keys) => keys.toSorted((a, b) => a - b));
const size = fc.integer({ min: 1, max: 7 });

describe('mergeSorted', () => {
  it('pairs items by key for any page sizes', async () => {
    await fc.assert(
      fc.property(sorted, sorted, size, size, async (left, right, leftSize, rightSize) => {
        const pairs = await collect(mergeSorted(generatePages(left, leftSize, 1), generatePages(right, rightSize, 2)));
        const expectedKeys = [...new Set([...left, ...right])].toSorted((a, b) => a - b);
        expect(pairs.map(({ key }) => Number(key))).toEqual(expectedKeys);
        expect(pairs.map(({ before }) => before !== null)).toEqual(expectedKeys.map((key) => left.includes(key)));
        expect(pairs.map(({ after }) => after !== null)).toEqual(expectedKeys.map((key) => right.includes(key)));
        expect(
          pairs.every(({ key, before, after }) => (before?.key ?? key) === key && (after?.key ?? key) === key),
        ).toBe(true);
      }),
    );
  });

  it('closes both streams when the consumer stops', async () => {
    const closed: number[] = [];
    for await (const pairs of mergeSorted(
      generatePages([1, 2, 3], 1, 1, closed),
      generatePages([1, 2, 3], 1, 2, closed),
    )) {
      expect(pairs.length).toBeGreaterThan(0);
      break;
    }
    expect(closed.toSorted()).toEqual([1, 2]);
  });
});
