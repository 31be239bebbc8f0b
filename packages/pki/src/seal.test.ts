import { randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { createSealer, keyIdOf, openClusterKey } from './seal';

const key = randomBytes(32);
const { seal, open } = createSealer(key);
const broken = expect.objectContaining({ code: 'DECRYPTION_FAILED' });

/** The text with one character replaced by another of the same alphabet. */
const changed = (text: string, at: number): string =>
  `${text.slice(0, at)}${text[at] === 'A' ? 'B' : 'A'}${text.slice(at + 1)}`;

describe('a sealed secret', () => {
  it.each(['', 'short', 'ключ 🔑', 'x'.repeat(10_000)])('opens to what was sealed: %#', (text) => {
    expect(open(seal(text, 'totp/u1'), 'totp/u1').toString('utf8')).toBe(text);
  });

  it('may be bytes', () => {
    const bytes = randomBytes(257);
    expect(open(seal(bytes, 'c'), 'c').equals(bytes)).toBe(true);
  });

  it('names its form and its key, shows nothing of what it holds, and is another text each time', () => {
    const sealed = seal('JBSWY3DPEHPK3PXP', 'c');
    expect(sealed).toMatch(new RegExp(`^qs1\\.${keyIdOf(key)}\\.[A-Za-z0-9_-]+$`));
    expect(Buffer.from(sealed.split('.')[2] ?? '', 'base64url').toString('latin1')).not.toContain('JBSWY3DPEHPK3PXP');
    expect(seal('JBSWY3DPEHPK3PXP', 'c')).not.toBe(sealed);
  });

  it('opens under its own context only', () => {
    const sealed = seal('secret', 'totp/u1');
    for (const context of ['totp/u2', 'totp', '', 'totp/u1 ', 'session'])
      expect(() => open(sealed, context), context).toThrow(broken);
  });

  it('opens with its own key only, and says that the key is another', () => {
    const sealed = seal('secret', 'c');
    const other = createSealer(randomBytes(32));
    expect(() => other.open(sealed, 'c')).toThrow(
      expect.objectContaining({
        code: 'DECRYPTION_FAILED',
        message: expect.stringContaining('a different cluster key'),
      }),
    );
    // Also when somebody writes the right id in front of it.
    const [, , body] = sealed.split('.');
    const foreign = createSealer(randomBytes(32)).seal('secret', 'c').split('.')[2];
    expect(() => open(`qs1.${keyIdOf(key)}.${foreign}`, 'c')).toThrow(broken);
    expect(open(`qs1.${keyIdOf(key)}.${body}`, 'c').toString()).toBe('secret');
  });

  it('does not open when any single character differs: prefix, key id, nonce, ciphertext, tag', () => {
    const sealed = seal('0123456789', 'c');
    for (let at = 0; at < sealed.length; at += 1)
      expect(() => open(changed(sealed, at), 'c'), `at ${at}`).toThrow(broken);
  });

  it('does not open when any single bit of its bytes differs', () => {
    const [prefix, keyId, text = ''] = seal('abc', 'c').split('.');
    const body = Buffer.from(text, 'base64url');
    for (let bit = 0; bit < body.length * 8; bit += 1) {
      const flipped = Buffer.from(body);
      flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      expect(() => open(`${prefix}.${keyId}.${flipped.toString('base64url')}`, 'c'), `bit ${bit}`).toThrow(broken);
    }
  });

  it('has exactly one text: cut, extended, padded or loosely encoded ones do not open', () => {
    const sealed = seal('abc', 'c');
    const texts = [
      ...Array.from(sealed, (_, length) => sealed.slice(0, length)),
      `${sealed}A`,
      `${sealed}=`,
      `${sealed}.`,
      `${sealed}\n`,
      ` ${sealed}`,
      `${sealed}.AAAA`,
      sealed.toUpperCase(),
    ];
    for (const text of texts) expect(() => open(text, 'c'), JSON.stringify(text)).toThrow(broken);
  });

  it('tells nothing of its content or key in the error', () => {
    const sealed = seal('secret', 'c');
    try {
      open(changed(sealed, sealed.length - 1), 'c');
      expect.unreachable();
    } catch (error) {
      const told = JSON.stringify({ ...(error as object), message: (error as Error).message });
      expect(told).not.toContain('secret"');
      expect(told).not.toContain(sealed.split('.')[2]);
      expect(told).not.toContain(key.toString('hex'));
    }
  });
});

describe('a cluster key', () => {
  const opened = openClusterKey(key);

  it('derives 32 bytes that are the same for a label on every voter, and differ by label, key and use', () => {
    const label = opened.deriveKey('session');
    expect(label).toHaveLength(32);
    expect(openClusterKey(Buffer.from(key)).deriveKey('session').equals(label)).toBe(true);
    const others = [
      opened.deriveKey('sessions'),
      opened.deriveKey(''),
      openClusterKey(randomBytes(32)).deriveKey('session'),
      key,
    ];
    for (const other of others) expect(other.equals(label)).toBe(false);
  });

  it('keeps its derivation and its id from version to version', () => {
    const fixed = openClusterKey(Buffer.alloc(32, 7));
    expect(fixed.keyId).toMatchInlineSnapshot(`"243010c4eae19200"`);
    expect(fixed.deriveKey('session').toString('hex')).toMatchInlineSnapshot(
      `"3a1419e848b8b4bdeed66a233bb9d2c549ce689041c3bc42e2cb8da4f5902e7b"`,
    );
  });

  it('seals so that every holder of it can open', () => {
    expect(opened.keyId).toBe(keyIdOf(key));
    expect(open(opened.sealer.seal('s', 'c'), 'c').toString()).toBe('s');
  });
});
