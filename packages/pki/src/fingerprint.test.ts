import { describe, expect, it } from 'vitest';
import { certificateFingerprint, fingerprintsEqual, normalizeFingerprint } from './fingerprint';

const HEX = 'ab'.repeat(32);

describe('normalizeFingerprint', () => {
  it.each([
    ['as Quorate prints it', `sha256:${HEX}`],
    ['without the prefix', HEX],
    ['in upper case with colons', `SHA256:${'AB:'.repeat(32).slice(0, -1)}`],
    ['as openssl prints it', `SHA256 Fingerprint=${'AB:'.repeat(32).slice(0, -1)}`],
    ['as newer openssl prints it', `sha256 Fingerprint=${'AB:'.repeat(32).slice(0, -1)}`],
    ['with spaces around', `  sha256:${HEX}\n`],
  ])('accepts a fingerprint %s', (_, text) => {
    expect(normalizeFingerprint(text)).toBe(`sha256:${HEX}`);
  });

  it.each(['', 'sha256:', HEX.slice(1), `${HEX}0`, `sha1:${HEX}`, 'z'.repeat(64)])('rejects %j', (text) => {
    expect(() => normalizeFingerprint(text)).toThrow(expect.objectContaining({ code: 'INVALID_INPUT' }));
  });
});

describe('fingerprintsEqual', () => {
  it('compares fingerprints in different notations', () => {
    expect(fingerprintsEqual(HEX.toUpperCase(), `sha256:${HEX}`)).toBe(true);
    expect(fingerprintsEqual(HEX, 'ac'.repeat(32))).toBe(false);
  });
});

describe('certificateFingerprint', () => {
  it('rejects text that is not a certificate', () => {
    expect(() => certificateFingerprint('nonsense')).toThrow(expect.objectContaining({ code: 'CERT_INVALID' }));
  });
});
