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

const secret = Uint8Array.from({ length: 32 }, (_, at) => at * 7);
const id = 'abcdefg234';

describe('a secret that the cluster keeps the digest of', () => {
  it.each(['api', 'session'] as const)('is read back, kind %s, also with a newline behind it', (kind) => {
    const plaintext = formatStoredSecret(kind, { id, secret });
    expect(plaintext).toMatch(new RegExp(`^qrt_${kind}_abcdefg234_[a-z2-7]{56}$`));
    expect(parseStoredSecret(kind, `${plaintext}\n`)).toEqual({ id, plaintext });
  });

  it('is not read as another kind, with a changed character, or when it is enormous', () => {
    const plaintext = formatStoredSecret('api', { id, secret });
    const changed = plaintext.slice(0, -8) + (plaintext.at(-8) === 'a' ? 'b' : 'a') + plaintext.slice(-7);
    for (const text of [plaintext.replace('api', 'session'), '', 'x'.repeat(100_000)])
      expect(parseStoredSecret('session', text)).toBeNull();
    expect(parseStoredSecret('api', changed)).toBeNull();
  });
});

describe('a set-up secret', () => {
  it('is read back, and nothing else is', () => {
    const plaintext = formatSetupSecret(secret);
    expect(parseSetupSecret(` ${plaintext} `)).toBe(plaintext);
    expect(parseSetupSecret(plaintext.slice(0, -1))).toBeNull();
    expect(parseSetupSecret(formatStoredSecret('api', { id, secret }))).toBeNull();
  });
});

describe('a signed secret', () => {
  it('is read back in its parts', () => {
    const parts = { kind: 'access', payload: 'eyJzIjoiYSJ9', mac: 'm'.repeat(43) } as const;
    expect(parseSignedSecret(formatSignedSecret(parts))).toEqual(parts);
    expect(parseSignedSecret(`${formatSignedSecret(parts)}x`)).toBeNull();
    expect(parseSignedSecret('qrt_other_a.b')).toBeNull();
  });
});

describe('text to type', () => {
  it('comes in groups', () => {
    expect(formatGroups(secret.slice(0, 10), 4)).toMatch(/^([a-z2-7]{4}-){3}[a-z2-7]{4}$/);
  });
});
