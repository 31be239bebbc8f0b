import { describe, expect, it } from 'vitest';
import { isHiddenKind, REDACTED, redactRecord } from './redact';

const HASH = 'a'.repeat(64);
const SEALED = `qs1.${'0'.repeat(16)}.AAAA-BBBB_CCCC`;

describe('a record that is shown', () => {
  it('has no password, second factor or recovery codes, and still tells whether there are any', () => {
    const credentials = {
      v: 1,
      id: 'u',
      password: '$scrypt$ln=17,r=8,p=1$c2FsdA$aGFzaA',
      epoch: 3,
      secondFactor: { sealed: SEALED, confirmedAtMs: 1, recovery: [HASH] },
      pending: null,
      resetTag: null,
    };
    expect(redactRecord('access/credentials/u', credentials)).toEqual({
      ...credentials,
      password: REDACTED,
      secondFactor: { sealed: REDACTED, confirmedAtMs: 1, recovery: REDACTED },
    });
    expect(redactRecord('access/credentials/u', { ...credentials, password: null })).toMatchObject({ password: null });
  });

  it.each(['access/sessions/s', 'access/api-tokens/t', 'access/setup', 'join-tokens/j'])(
    'has no digest of a secret: %s',
    (path) => {
      expect(redactRecord(path, { id: 'x', sha256: HASH })).toEqual({ id: 'x', sha256: REDACTED });
    },
  );

  it('keeps digests that prove nothing', () => {
    expect(redactRecord('backups/snapshots/n1/f', { manifest: { sha256: HASH } })).toEqual({
      manifest: { sha256: HASH },
    });
  });

  it('has no secret by its form, wherever it stands', () => {
    const said = {
      payload: { list: [`x ${SEALED} y`, 'qrt_api_abcdefghijkl'], key: '-----BEGIN RSA PRIVATE KEY-----\nabc' },
    };
    expect(redactRecord('jobs/live/00/q/1', said)).toEqual({
      payload: { list: [`x ${REDACTED} y`, REDACTED], key: REDACTED },
    });
    expect(redactRecord('once/o', { sealed: 'anything' })).toEqual({ sealed: REDACTED });
  });

  it('hides a secret field also when it is shown alone', () => {
    expect(redactRecord('access/credentials/u', 'x', 'secondFactor.sealed')).toBe(REDACTED);
    expect(redactRecord('access/credentials/u', { sealed: 'x', lastStep: 1 }, 'secondFactor')).toEqual({
      sealed: REDACTED,
      lastStep: 1,
    });
    expect(redactRecord('access/credentials/u', 3, 'epoch')).toBe(3);
  });

  it('is hidden as a whole where nobody knows what it holds', () => {
    expect(isHiddenKind('other:/registry/secrets/a')).toBe(true);
    expect(redactRecord('other:/registry/secrets/a', { data: 1 })).toBe(REDACTED);
    expect(isHiddenKind('events/1')).toBe(false);
  });
});
