import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  behindPrefix,
  boundOf,
  compareKeys,
  FIRST_STRIDE,
  keyAfter,
  nextStride,
  type Stride,
  strideFrom,
} from './key-order';

const bytes = (text: string) => Buffer.from(text);
const text = fc.string({ unit: 'grapheme', maxLength: 8 });

describe('the order of keys', () => {
  it('is that of their bytes', () => {
    fc.assert(
      fc.property(
        text,
        text,
        (one, other) => Math.sign(compareKeys(one, other)) === Math.sign(Buffer.compare(bytes(one), bytes(other))),
      ),
    );
    // Code units would put the surrogate first.
    expect(compareKeys('\u{1f600}', '\uffee')).toBeGreaterThan(0);
  });

  it('has nothing between a key and the one after it, and all of a prefix before what is behind it', () => {
    fc.assert(
      fc.property(text, text, (prefix, tail) => {
        const bound = behindPrefix(prefix);
        return bound === null || (compareKeys(prefix + tail, bound) < 0 && compareKeys(keyAfter(prefix), bound) < 0);
      }),
    );
    expect([behindPrefix('a'), behindPrefix(''), behindPrefix('a\x7f'), behindPrefix('ä')]).toEqual([
      'b',
      null,
      null,
      null,
    ]);
  });
});

/** As etcd answers. */
const read = (all: readonly string[], range: { from: string; before: string | null; limit: number }) => {
  const within = all.filter(
    (key) => compareKeys(key, range.from) >= 0 && (range.before === null || compareKeys(key, range.before) < 0),
  );
  return { keys: within.slice(0, range.limit), count: within.length, more: within.length > range.limit };
};
const walk = (all: readonly string[], limit: number, begin = '') => {
  let stride: Stride = begin === '' ? FIRST_STRIDE : strideFrom(begin);
  let from: string = begin;
  const seen: string[] = [];
  for (let reads = 1, counted = 0; ; reads += 1) {
    const before = boundOf(stride, { from, prefix: '' });
    const found = read(all, { from, before, limit });
    counted += found.count;
    seen.push(...found.keys);
    stride = nextStride(stride, found);
    if (!found.more && before === null) return { seen, reads, counted };
    from = found.more ? keyAfter(found.keys.at(-1) ?? '') : (before ?? '');
  }
};

describe('strides', () => {
  it('read every key once, in order, whatever the keys are', () => {
    fc.assert(
      fc.property(fc.uniqueArray(text, { maxLength: 60 }), fc.integer({ min: 1, max: 5 }), (keys, limit) => {
        const sorted = keys.toSorted(compareKeys);
        expect(walk(sorted, limit).seen).toEqual(sorted);
      }),
    );
  });

  it('go on from anywhere with every key behind it', () => {
    fc.assert(
      fc.property(
        fc.uniqueArray(text, { maxLength: 60 }),
        fc.integer({ min: 1, max: 5 }),
        text,
        (keys, limit, begin) => {
          const rest = keys.filter((key) => compareKeys(key, begin) >= 0).toSorted(compareKeys);
          expect(walk(keys.toSorted(compareKeys), limit, begin).seen).toEqual(rest);
        },
      ),
    );
  });

  it('never count all that is left to go on in the middle', () => {
    const keys = Array.from({ length: 5_000 }, (_, at) => `jobs/over/${String(at).padStart(8, '0')}`);
    const first = read(keys, { from: keyAfter(keys[2_000] ?? ''), before: null, limit: 100 }).count;
    expect(first).toBe(2_999);
    let stride: Stride = strideFrom(keys[2_000] ?? '');
    let from: string = keyAfter(keys[2_000] ?? '');
    let seen: number = 0;
    let counted: number = 0;
    while (seen < 200) {
      const before = boundOf(stride, { from, prefix: 'jobs/over/' });
      const found = read(keys, { from, before, limit: 100 });
      seen += found.keys.length;
      counted += found.count;
      stride = nextStride(stride, found);
      from = found.more ? keyAfter(found.keys.at(-1) ?? '') : (before ?? '');
    }
    expect(counted).toBeLessThan(2_500);
  });

  it('count a large range hardly more often than once', () => {
    const keys = Array.from({ length: 5_000 }, (_, at) => `jobs/over/${String(at).padStart(8, '0')}`);
    const { seen, reads, counted } = walk(keys, 100);
    expect(seen.length).toBe(keys.length);
    expect(reads).toBeLessThan(500);
    // Without strides it would be a hundred times the number of keys.
    expect(counted).toBeLessThan(keys.length * 12);
  });
});
