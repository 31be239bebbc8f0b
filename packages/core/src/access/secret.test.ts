import { describe, expect, it } from 'vitest';
import {
  formatGroups,
  formatSetupSecret,
  formatSignedSecret,
  formatStoredSecret,
  parseSetupSecret,
  parseSignedSecret,
  parseStoredSecret,
} from './secret';

const secret = Uint8Array.from({ length: 32 }, (_, index) => index * 7);
const id = 'abcdefg234';

describe('stored secrets', () => {
  it.each(['api', 'session'] as const)('round-trips a secret of kind %s and ignores a trailing newline', (kind) => {
    const plaintext = formatStoredSecret(kind, { id, secret });
    expect(plaintext).toMatch(new RegExp(`^qrt_${kind}_abcdefg234_[a-z2-7]{56}$`));
    expect(parseStoredSecret(kind, `${plaintext}\n`)).toEqual({ id, plaintext });
  });

  it('rejects a secret of another kind, a modified secret and oversized input', () => {
    const plaintext = formatStoredSecret('api', { id, secret });
    const changed = plaintext.slice(0, -8) + (plaintext.at(-8) === 'a' ? 'b' : 'a') + plaintext.slice(-7);
    for (const text of [plaintext.replace('api', 'session'), '', 'x'.repeat(100_000)])
      expect(parseStoredSecret('session', text)).toBeNull();
    expect(parseStoredSecret('api', changed)).toBeNull();
  });
});

describe('setup secrets', () => {
  it('round-trips a setup secret and rejects other input', () => {
    const plaintext = formatSetupSecret(secret);
    expect(parseSetupSecret(` ${plaintext} `)).toBe(plaintext);
    expect(parseSetupSecret(plaintext.slice(0, -1))).toBeNull();
    expect(parseSetupSecret(formatStoredSecret('api', { id, secret }))).toBeNull();
  });
});

describe('signed secrets', () => {
  it('round-trips the kind, payload and MAC, and rejects malformed input', () => {
    const parts = { kind: 'access', payload: 'eyJzIjoiYSJ9', mac: 'm'.repeat(43) } as const;
    expect(parseSignedSecret(formatSignedSecret(parts))).toEqual(parts);
    expect(parseSignedSecret(`${formatSignedSecret(parts)}x`)).toBeNull();
    expect(parseSignedSecret('qrt_other_a.b')).toBeNull();
  });
});

describe('formatGroups', () => {
  it('splits base32 text into hyphen-separated groups', () => {
    expect(formatGroups(secret.slice(0, 10), 4)).toMatch(/^([a-z2-7]{4}-){3}[a-z2-7]{4}$/);
  });
});
