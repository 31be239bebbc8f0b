import { randomBytes } from 'node:crypto';
import { formatSignedSecret, parseSignedSecret } from '@quorate/core/access/secret';
import { openClusterKey } from '@quorate/pki/seal';
import { describe, expect, it } from 'vitest';
import { openSecret, signSecret } from './signed-secrets';

const clusterKey = openClusterKey(randomBytes(32));
const key = () => clusterKey;
const content = { sessionId: 'abcdefghij', userId: 'uabc', expiresAtMs: 1_750_000_000_000, revision: 2n ** 60n };

describe('a signed secret', () => {
  it('tells what was signed, on every holder of the key', () => {
    const text = signSecret(key, 'access', content);
    expect(openSecret(key, 'access', text)).toEqual({ ...content, nonce: expect.any(String) });
    expect(signSecret(key, 'access', content)).not.toBe(text);
  });

  it('is worth nothing as another kind, with another key, or with another payload', () => {
    const text = signSecret(key, 'access', content);
    const parts = parseSignedSecret(text);
    const other = openClusterKey(randomBytes(32));
    expect(openSecret(key, 'handover', text)).toBeNull();
    expect(openSecret(key, 'handover', text.replace('access', 'handover'))).toBeNull();
    expect(openSecret(() => other, 'access', text)).toBeNull();
    const payload = Buffer.from(JSON.stringify({ s: 'x', u: 'y', e: 9_999_999_999, r: '1', n: '' })).toString(
      'base64url',
    );
    if (parts) expect(openSecret(key, 'access', formatSignedSecret({ ...parts, payload }))).toBeNull();
    for (const junk of ['', 'qrt_access_.', 'null', `${text}x`]) expect(openSecret(key, 'access', junk)).toBeNull();
  });

  it('outlives the key that signed it as long as that one is kept', () => {
    const text = signSecret(key, 'access', content);
    const next = randomBytes(32);
    expect(openSecret(() => openClusterKey(next, [clusterKey]), 'access', text)).toMatchObject({
      sessionId: content.sessionId,
    });
    expect(openSecret(() => openClusterKey(next), 'access', text)).toBeNull();
    const signed = signSecret(() => openClusterKey(next, [clusterKey]), 'access', content);
    expect(openSecret(key, 'access', signed)).toBeNull();
  });

  it('sends on to another replica while the key is not here', () => {
    const text = signSecret(key, 'access', content);
    expect(() => openSecret(() => null, 'access', text)).toThrow(
      expect.objectContaining({ code: 'LEARNER_READ_ONLY' }),
    );
  });
});
