import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { keyBytes, keyText, prefixRange } from './key-range';

const compare = (a: Uint8Array, b: Uint8Array) => Buffer.compare(a, b);
const isInRange = (key: Uint8Array, range: { key: Uint8Array; rangeEnd: Uint8Array }) =>
  compare(key, range.key) >= 0 &&
  ((range.rangeEnd.length === 1 && range.rangeEnd[0] === 0) || compare(key, range.rangeEnd) < 0);

describe('prefixRange', () => {
  it('ends just after the last key with the prefix', () => {
    expect(prefixRange('/jobs/')).toEqual({ key: keyBytes('/jobs/'), rangeEnd: keyBytes('/jobs0') });
  });

  it('covers all keys for the empty prefix', () => {
    expect(prefixRange('')).toEqual({ key: new Uint8Array([0]), rangeEnd: new Uint8Array([0]) });
  });

  it('starts at the from key', () => {
    expect(prefixRange('/jobs/', { from: '/jobs/7' })).toEqual({
      key: keyBytes('/jobs/7'),
      rangeEnd: keyBytes('/jobs0'),
    });
  });

  it('ends at the before key', () => {
    expect(prefixRange('', { from: 'a', before: 'b' })).toEqual({ key: keyBytes('a'), rangeEnd: keyBytes('b') });
  });

  it('contains exactly the keys that start with the prefix', async () => {
    const text = fc.string({ unit: 'grapheme', minLength: 1, maxLength: 6 });
    await fc.assert(
      fc.property(text, text, (prefix, other) => {
        const range = prefixRange(prefix);
        expect(isInRange(keyBytes(prefix + other), range)).toBe(true);
        expect(isInRange(keyBytes(other), range)).toBe(keyText(keyBytes(other)).startsWith(prefix));
      }),
    );
  });
});
