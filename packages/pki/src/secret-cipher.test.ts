import { randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { clusterKeyFromBytes, computeKeyId, createSecretCipher } from './secret-cipher';

const key = randomBytes(32);
const { encrypt, decrypt } = createSecretCipher(key);
const decryptionFailed = expect.objectContaining({ code: 'DECRYPTION_FAILED' });

/** Returns the text with the character at `index` replaced by another base64url character. */
const changeCharacter = (text: string, index: number): string =>
  `${text.slice(0, index)}${text[index] === 'A' ? 'B' : 'A'}${text.slice(index + 1)}`;

describe('an encrypted secret', () => {
  it.each(['', 'short', 'ключ 🔑', 'x'.repeat(10_000)])('decrypts to the original text (case %#)', (text) => {
    expect(decrypt(encrypt(text, 'totp/u1'), 'totp/u1').toString('utf8')).toBe(text);
  });

  it('can contain binary data', () => {
    const bytes = randomBytes(257);
    expect(decrypt(encrypt(bytes, 'c'), 'c').equals(bytes)).toBe(true);
  });

  it('has a format prefix and key ID, hides the plaintext, and differs each time', () => {
    const encrypted = encrypt('JBSWY3DPEHPK3PXP', 'c');
    expect(encrypted).toMatch(new RegExp(`^qs1\\.${computeKeyId(key)}\\.[A-Za-z0-9_-]+$`));
    expect(Buffer.from(encrypted.split('.')[2] ?? '', 'base64url').toString('latin1')).not.toContain(
      'JBSWY3DPEHPK3PXP',
    );
    expect(encrypt('JBSWY3DPEHPK3PXP', 'c')).not.toBe(encrypted);
  });

  it('decrypts only with the same context', () => {
    const encrypted = encrypt('secret', 'totp/u1');
    for (const context of ['totp/u2', 'totp', '', 'totp/u1 ', 'session'])
      expect(() => decrypt(encrypted, context), context).toThrow(decryptionFailed);
  });

  it('decrypts only with the same key, and reports a key mismatch', () => {
    const encrypted = encrypt('secret', 'c');
    const other = createSecretCipher(randomBytes(32));
    expect(() => other.decrypt(encrypted, 'c')).toThrow(
      expect.objectContaining({
        code: 'DECRYPTION_FAILED',
        message: expect.stringContaining('a different cluster key'),
      }),
    );
    // Decryption also fails if the ciphertext is relabeled with the expected key ID.
    const [, , body] = encrypted.split('.');
    const foreign = createSecretCipher(randomBytes(32)).encrypt('secret', 'c').split('.')[2];
    expect(() => decrypt(`qs1.${computeKeyId(key)}.${foreign}`, 'c')).toThrow(decryptionFailed);
    expect(decrypt(`qs1.${computeKeyId(key)}.${body}`, 'c').toString()).toBe('secret');
  });

  it('is rejected if any character of the prefix, key ID, nonce, ciphertext or tag changes', () => {
    const encrypted = encrypt('0123456789', 'c');
    for (let index = 0; index < encrypted.length; index += 1)
      expect(() => decrypt(changeCharacter(encrypted, index), 'c'), `at ${index}`).toThrow(decryptionFailed);
  });

  it('is rejected if any single bit changes', () => {
    const [prefix, keyId, text = ''] = encrypt('abc', 'c').split('.');
    const body = Buffer.from(text, 'base64url');
    for (let bit = 0; bit < body.length * 8; bit += 1) {
      const flipped = Buffer.from(body);
      flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      expect(() => decrypt(`${prefix}.${keyId}.${flipped.toString('base64url')}`, 'c'), `bit ${bit}`).toThrow(
        decryptionFailed,
      );
    }
  });

  it('is rejected if it is truncated, extended, padded or not canonically encoded', () => {
    const encrypted = encrypt('abc', 'c');
    const texts = [
      ...Array.from(encrypted, (_, length) => encrypted.slice(0, length)),
      `${encrypted}A`,
      `${encrypted}=`,
      `${encrypted}.`,
      `${encrypted}\n`,
      ` ${encrypted}`,
      `${encrypted}.AAAA`,
      encrypted.toUpperCase(),
    ];
    for (const text of texts) expect(() => decrypt(text, 'c'), JSON.stringify(text)).toThrow(decryptionFailed);
  });

  it('does not reveal its content or the key in an error', () => {
    const encrypted = encrypt('secret', 'c');
    try {
      decrypt(changeCharacter(encrypted, encrypted.length - 1), 'c');
      expect.unreachable();
    } catch (error) {
      const serialized = JSON.stringify({ ...(error as object), message: (error as Error).message });
      expect(serialized).not.toContain('secret"');
      expect(serialized).not.toContain(encrypted.split('.')[2]);
      expect(serialized).not.toContain(key.toString('hex'));
    }
  });
});

describe('a cluster key', () => {
  const clusterKey = clusterKeyFromBytes(key);

  it('derives a deterministic 32-byte key that differs for each label and cluster key', () => {
    const sessionKey = clusterKey.deriveKey('session');
    expect(sessionKey).toHaveLength(32);
    expect(clusterKeyFromBytes(Buffer.from(key)).deriveKey('session').equals(sessionKey)).toBe(true);
    const others = [
      clusterKey.deriveKey('sessions'),
      clusterKey.deriveKey(''),
      clusterKeyFromBytes(randomBytes(32)).deriveKey('session'),
      key,
    ];
    for (const other of others) expect(other.equals(sessionKey)).toBe(false);
  });

  it('keeps the key ID and derived keys stable across versions', () => {
    const fixed = clusterKeyFromBytes(Buffer.alloc(32, 7));
    expect(fixed.keyId).toMatchInlineSnapshot(`"243010c4eae19200"`);
    expect(fixed.deriveKey('session').toString('hex')).toMatchInlineSnapshot(
      `"3a1419e848b8b4bdeed66a233bb9d2c549ce689041c3bc42e2cb8da4f5902e7b"`,
    );
  });

  it('encrypts data that any holder of the same key can decrypt', () => {
    expect(clusterKey.keyId).toBe(computeKeyId(key));
    expect(decrypt(clusterKey.cipher.encrypt('s', 'c'), 'c').toString()).toBe('s');
  });
});
