import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  compareKeys,
  FIRST_STRIDE,
  keyAfter,
  nextStride,
  prefixRangeEnd,
  type Stride,
  strideFrom,
  strideRangeEnd,
} from './key-order';

const bytes = (text: string) => Buffer.from(text);
const text = fc.string({ unit: 'grapheme', maxLength: 8 });

describe('key order', () => {
  it('matches the order of the UTF-8 bytes', async () => {
    await fc.assert(
      fc.property(text, text, (a, b) => Math.sign(compareKeys(a, b)) === Math.sign(Buffer.compare(bytes(a), bytes(b)))),
    );
    // A comparison of UTF-16 code units would sort the surrogate pair first.
    expect(compareKeys('\u{1f600}', '\uffee')).toBeGreaterThan(0);
  });

  it('sorts all keys with a prefix before the end of the prefix range', async () => {
    await fc.assert(
      fc.property(text, text, (prefix, tail) => {
        const bound = prefixRangeEnd(prefix);
        return bound === null || (compareKeys(prefix + tail, bound) < 0 && compareKeys(keyAfter(prefix), bound) < 0);
      }),
    );
    expect([prefixRangeEnd('a'), prefixRangeEnd(''), prefixRangeEnd('a\x7f'), prefixRangeEnd('ä')]).toEqual([
      'b',
      null,
      null,
      null,
    ]);
  });
});

/** Simulates an etcd range request. `count` covers the whole range, even if `limit` truncates the keys. */
const read = (allKeys: readonly string[], range: { from: string; before: string | null; limit: number }) => {
  const inRange = allKeys.filter(
    (key) => compareKeys(key, range.from) >= 0 && (range.before === null || compareKeys(key, range.before) < 0),
  );
  return { keys: inRange.slice(0, range.limit), count: inRange.length, more: inRange.length > range.limit };
};
const scan = (allKeys: readonly string[], limit: number, startKey = '') => {
  let stride: Stride = startKey === '' ? FIRST_STRIDE : strideFrom(startKey);
  let from: string = startKey;
  const seen: string[] = [];
  for (let reads = 1, counted = 0; ; reads += 1) {
    const before = strideRangeEnd(stride, { from, prefix: '' });
    const page = read(allKeys, { from, before, limit });
    counted += page.count;
    seen.push(...page.keys);
    stride = nextStride(stride, page);
    if (!page.more && before === null) return { seen, reads, counted };
    from = page.more ? keyAfter(page.keys.at(-1) ?? '') : (before ?? '');
  }
};

describe('paged scans with strides', () => {
  it('return every key once and in order', async () => {
    await fc.assert(
      fc.property(fc.uniqueArray(text, { maxLength: 60 }), fc.integer({ min: 1, max: 5 }), (keys, limit) => {
        const sorted = keys.toSorted(compareKeys);
        expect(scan(sorted, limit).seen).toEqual(sorted);
      }),
    );
  });

  it('return all remaining keys when resumed at any key', async () => {
    await fc.assert(
      fc.property(
        fc.uniqueArray(text, { maxLength: 60 }),
        fc.integer({ min: 1, max: 5 }),
        text,
        (keys, limit, startKey) => {
          const rest = keys.filter((key) => compareKeys(key, startKey) >= 0).toSorted(compareKeys);
          expect(scan(keys.toSorted(compareKeys), limit, startKey).seen).toEqual(rest);
        },
      ),
    );
  });

  it('do not count all remaining keys when resumed in the middle of a range', () => {
    const keys = Array.from({ length: 5_000 }, (_, index) => `jobs/finished/${String(index).padStart(8, '0')}`);
    const first = read(keys, { from: keyAfter(keys[2_000] ?? ''), before: null, limit: 100 }).count;
    expect(first).toBe(2_999);
    let stride: Stride = strideFrom(keys[2_000] ?? '');
    let from: string = keyAfter(keys[2_000] ?? '');
    let seen: number = 0;
    let counted: number = 0;
    while (seen < 200) {
      const before = strideRangeEnd(stride, { from, prefix: 'jobs/finished/' });
      const page = read(keys, { from, before, limit: 100 });
      seen += page.keys.length;
      counted += page.count;
      stride = nextStride(stride, page);
      from = page.more ? keyAfter(page.keys.at(-1) ?? '') : (before ?? '');
    }
    expect(counted).toBeLessThan(2_500);
  });

  it('count each key of a large range only a few times', () => {
    const keys = Array.from({ length: 5_000 }, (_, index) => `jobs/finished/${String(index).padStart(8, '0')}`);
    const { seen, reads, counted } = scan(keys, 100);
    expect(seen.length).toBe(keys.length);
    expect(reads).toBeLessThan(500);
    // Without strides, every page would count all remaining keys.
    expect(counted).toBeLessThan(keys.length * 12);
  });
});
