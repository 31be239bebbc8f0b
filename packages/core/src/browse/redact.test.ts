import { describe, expect, it } from 'vitest';
import { isHiddenKind, REDACTED, redactRecord } from './redact';

const HASH = 'a'.repeat(64);
const SEALED = `qs1.${'0'.repeat(16)}.AAAA-BBBB_CCCC`;

describe('redactRecord', () => {
  it('redacts the password, 2FA secret and recovery codes, and keeps null fields', () => {
    const credentials = {
      v: 1,
      id: 'u',
      password: '$scrypt$ln=17,r=8,p=1$c2FsdA$aGFzaA',
      epoch: 3,
      twoFactor: { ciphertext: SEALED, confirmedAtMs: 1, recovery: [HASH] },
      pending: null,
      resetTag: null,
    };
    expect(redactRecord('access/credentials/u', credentials)).toEqual({
      ...credentials,
      password: REDACTED,
      twoFactor: { ciphertext: REDACTED, confirmedAtMs: 1, recovery: REDACTED },
    });
    expect(redactRecord('access/credentials/u', { ...credentials, password: null })).toMatchObject({ password: null });
  });

  it.each(['access/sessions/s', 'access/api-tokens/t', 'access/setup', 'join-tokens/j'])(
    'redacts the hash of the secret in %s',
    (path) => {
      expect(redactRecord(path, { id: 'x', sha256: HASH })).toEqual({ id: 'x', sha256: REDACTED });
    },
  );

  it('keeps hashes that are not derived from secrets', () => {
    expect(redactRecord('backups/snapshots/n1/f', { manifest: { sha256: HASH } })).toEqual({
      manifest: { sha256: HASH },
    });
  });

  it('redacts values that look like secrets in any field', () => {
    const record = {
      payload: { list: [`x ${SEALED} y`, 'qrt_api_abcdefghijkl'], key: '-----BEGIN RSA PRIVATE KEY-----\nabc' },
    };
    expect(redactRecord('jobs/standalone/1', record)).toEqual({
      payload: { list: [`x ${REDACTED} y`, REDACTED], key: REDACTED },
    });
    expect(redactRecord('responses/o', { ciphertext: 'anything' })).toEqual({ ciphertext: REDACTED });
  });

  it('redacts a secret field that is passed on its own', () => {
    expect(redactRecord('access/credentials/u', 'x', 'twoFactor.ciphertext')).toBe(REDACTED);
    expect(redactRecord('access/credentials/u', { ciphertext: 'x', lastStep: 1 }, 'twoFactor')).toEqual({
      ciphertext: REDACTED,
      lastStep: 1,
    });
    expect(redactRecord('access/credentials/u', 3, 'epoch')).toBe(3);
  });

  it('hides the whole record if it belongs to another application', () => {
    expect(isHiddenKind('other:/registry/secrets/a')).toBe(true);
    expect(redactRecord('other:/registry/secrets/a', { data: 1 })).toBe(REDACTED);
    expect(isHiddenKind('events/1')).toBe(false);
  });
});
