import { createHash, randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { createFooterSum } from './footer-sum';

const sha256 = (bytes: Uint8Array): Buffer => createHash('sha256').update(bytes).digest();
const content = randomBytes(5_000);
const whole = Buffer.concat([content, sha256(content)]);
const sumOf = (bytes: Buffer, size: number) => {
  const sum = createFooterSum();
  for (let at = 0; at < bytes.length; at += size) sum.add(bytes.subarray(at, at + size));
  return sum.end();
};

describe('the sum of a snapshot that comes in pieces', () => {
  it.each([1, 7, 31, 32, 33, 4_999, 6_000])('fits its footer, in pieces of %i bytes', (size) => {
    expect(sumOf(whole, size)).toEqual({
      sizeBytes: whole.length,
      sha256: sha256(whole).toString('hex'),
      isWhole: true,
    });
  });

  it('does not fit when a byte is changed or lost', () => {
    for (const at of [0, 2_500, 4_999, 5_000, 5_031]) {
      const changed = Buffer.from(whole);
      changed[at] = (changed[at] ?? 0) ^ 1;
      expect(sumOf(changed, 100).isWhole).toBe(false);
    }
    for (const length of [0, 31, 32, 5_000, 5_031]) expect(sumOf(whole.subarray(0, length), 100).isWhole).toBe(false);
  });
});
