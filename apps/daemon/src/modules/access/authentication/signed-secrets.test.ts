import { randomBytes } from 'node:crypto';
import { formatSignedSecret, parseSignedSecret } from '@quorate/core/access/secret';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import { describe, expect, it } from 'vitest';
import { decryptWithCurrentKey, signSecret, verifySecret } from './signed-secrets';
import { signTicket, verifyTicket } from './tickets';

const clusterKey = clusterKeyFromBytes(randomBytes(32));
const key = () => clusterKey;
const content = { sessionId: 'abcdefghij', userId: 'uabc', expiresAtMs: 1_750_000_000_000, revision: 2n ** 60n };

describe('signSecret and verifySecret', () => {
  it('round-trips the payload and produces a different secret each time', () => {
    const text = signSecret(key, 'access', content);
    expect(verifySecret(key, 'access', text)).toEqual({ ...content, nonce: expect.any(String) });
    expect(signSecret(key, 'access', content)).not.toBe(text);
  });

  it('rejects a secret with the wrong kind, key or payload', () => {
    const text = signSecret(key, 'access', content);
    const parts = parseSignedSecret(text);
    const other = clusterKeyFromBytes(randomBytes(32));
    expect(verifySecret(key, 'handover', text)).toBeNull();
    expect(verifySecret(key, 'handover', text.replace('access', 'handover'))).toBeNull();
    expect(verifySecret(() => other, 'access', text)).toBeNull();
    const payload = Buffer.from(JSON.stringify({ s: 'x', u: 'y', e: 9_999_999_999, r: '1', n: '' })).toString(
      'base64url',
    );
    if (parts) expect(verifySecret(key, 'access', formatSignedSecret({ ...parts, payload }))).toBeNull();
    for (const junk of ['', 'qrt_access_.', 'null', `${text}x`]) expect(verifySecret(key, 'access', junk)).toBeNull();
  });

  it('accepts nothing from a former key, which still decrypts stored secrets', () => {
    const next = clusterKeyFromBytes(randomBytes(32), [clusterKey]);
    const rotated = () => next;
    for (const kind of ['access', 'handover'] as const)
      expect(verifySecret(rotated, kind, signSecret(key, kind, content))).toBeNull();
    const ticket = signTicket(key, 'api', { ...content, kind: 'admin-socket', id: null });
    expect([verifyTicket(key, 'api', ticket)?.kind, verifyTicket(rotated, 'api', ticket)]).toEqual([
      'admin-socket',
      null,
    ]);
    const encrypted = clusterKey.cipher.encrypt('text', 'c');
    expect(decryptWithCurrentKey(key, encrypted, 'c')).toBe('text');
    expect(() => decryptWithCurrentKey(rotated, encrypted, 'c')).toThrow(
      expect.objectContaining({ code: 'DECRYPTION_FAILED' }),
    );
    expect(next.cipher.decrypt(encrypted, 'c').toString()).toBe('text');
  });

  it('throws LEARNER_READ_ONLY if the replica does not have the cluster key', () => {
    const text = signSecret(key, 'access', content);
    expect(() => verifySecret(() => null, 'access', text)).toThrow(
      expect.objectContaining({ code: 'LEARNER_READ_ONLY' }),
    );
  });
});
