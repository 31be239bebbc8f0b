import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { encodeBase32 } from './base32';
import { computeChecksum, hasValidChecksum } from './checksum';
import { formatJoinToken, formatTokenId, parseJoinToken } from './token';

const arbitrarySecret = fc.uint8Array({ minLength: 32, maxLength: 32 });
const arbitraryId = fc.uint8Array({ minLength: 7, maxLength: 7 }).map(formatTokenId);

describe('encodeBase32', () => {
  // The test vectors of RFC 4648, section 10, in lowercase and without padding.
  it.each([
    ['', ''],
    ['f', 'my'],
    ['fo', 'mzxq'],
    ['foo', 'mzxw6'],
    ['foob', 'mzxw6yq'],
    ['fooba', 'mzxw6ytb'],
    ['foobar', 'mzxw6ytboi'],
  ])('encodes %j as %j', (text, encoded) => {
    expect(encodeBase32(new TextEncoder().encode(text))).toBe(encoded);
  });
});

describe('checksum', () => {
  it('detects every changed character and every swap of adjacent characters', async () => {
    await fc.assert(
      fc.property(
        fc.stringMatching(/^[a-z2-7_]{5,80}$/),
        fc.nat(),
        fc.constantFrom(...'abcdefghijklmnopqrstuvwxyz234567'),
        (text, seed, letter) => {
          const withChecksum = text + computeChecksum(text);
          expect(hasValidChecksum(withChecksum)).toBe(true);
          const index = seed % withChecksum.length;
          const changed = withChecksum.slice(0, index) + letter + withChecksum.slice(index + 1);
          expect(hasValidChecksum(changed)).toBe(changed === withChecksum);
          const swapped =
            withChecksum.slice(0, index) +
            withChecksum
              .slice(index, index + 2)
              .split('')
              .reverse()
              .join('') +
            withChecksum.slice(index + 2);
          expect(hasValidChecksum(swapped)).toBe(swapped === withChecksum);
        },
      ),
    );
  });
});

describe('join token', () => {
  it('has a public ID of 10 characters, followed by 56 characters of secret and checksum', () => {
    const text = formatJoinToken({ id: formatTokenId(new Uint8Array(7).fill(255)), secret: new Uint8Array(32) });
    expect(text).toMatch(/^qrt_join_7777777777_a{52}[a-z2-7]{4}$/);
  });

  it('round-trips, ignoring surrounding whitespace', async () => {
    await fc.assert(
      fc.property(arbitraryId, arbitrarySecret, (id, secret) => {
        const plaintext = formatJoinToken({ id, secret });
        expect(parseJoinToken(`  ${plaintext}\n`)).toEqual({ ok: true, id, plaintext });
      }),
    );
  });

  it('differs for different secrets', async () => {
    await fc.assert(
      fc.property(arbitrarySecret, arbitrarySecret, (first, second) => {
        fc.pre(!Buffer.from(first).equals(Buffer.from(second)));
        expect(formatJoinToken({ id: 'a'.repeat(10), secret: first })).not.toBe(
          formatJoinToken({ id: 'a'.repeat(10), secret: second }),
        );
      }),
    );
  });

  it('is reported as mistyped if any one character is wrong', async () => {
    await fc.assert(
      fc.property(
        arbitraryId,
        arbitrarySecret,
        fc.nat({ max: 55 }),
        fc.constantFrom('a', 'b', 'z', '2', '0', '1', '9', 'A', '-'),
        (id, secret, index, letter) => {
          const text = formatJoinToken({ id, secret });
          const start = text.length - 56;
          const wrong = text.slice(0, start + index) + letter + text.slice(start + index + 1);
          fc.pre(wrong !== text);
          expect(parseJoinToken(wrong)).toEqual({ ok: false, reason: 'mistyped' });
        },
      ),
    );
  });

  it.each(['', 'qrt_join_', 'qrt_join_abc_def', 'hunter2', `qrt_api_aaaaaaaaaa_${'a'.repeat(56)}`, 'qri_abcd'])(
    'reports %j as malformed',
    (text) => {
      expect(parseJoinToken(text)).toEqual({ ok: false, reason: 'malformed' });
    },
  );

  it('cannot be created from too few random bytes', () => {
    expect(() => formatJoinToken({ id: 'a'.repeat(10), secret: new Uint8Array(16) })).toThrow(
      /expected 32 random bytes, not 16/,
    );
  });
});
