import { describe, expect, it } from 'vitest';
import { auditText, auditWord, isSecretName } from './redact-input';

describe('what stands in the audit log of an input', () => {
  it.each([
    'password',
    'newPassword',
    'current',
    'next',
    'secret',
    'clientSecret',
    'code',
    'recoveryCodes',
    'credential',
    'token',
    'api_token',
    'plaintext',
    'CA_KEY_PEM',
    'invitation',
    'invite',
  ])('is never the value of %s', (name) => {
    expect(auditText({ [name]: 'hunter2-hunter2' })).toBe(`{"${name}":"[redacted]"}`);
    expect(auditText({ deep: [{ [name]: { a: 'hunter2-hunter2' } }] })).not.toContain('hunter2');
  });

  it.each(['tokenId', 'maxUses', 'nextCursor', 'encoding', 'name', 'id', 'role', 'userName', 'passwordChangedAt'])(
    'keeps %s',
    (name) => {
      expect(isSecretName(name)).toBe(false);
    },
  );

  it('tells that a secret was there, and whether it was switched on, but not what it is', () => {
    expect(auditText({ password: null, secret: true, token: 'x' })).toBe(
      '{"password":null,"secret":true,"token":"[redacted]"}',
    );
  });

  it('leaves out what a schema marks', () => {
    expect(auditText({ answer: 'hunter2', note: 'kept' }, new Set(['answer']))).toBe(
      '{"answer":"[redacted]","note":"kept"}',
    );
  });

  it('leaves out tokens, invitations and private keys wherever they stand', () => {
    const pem = '-----BEGIN RSA PRIVATE KEY-----\nMIIabc\n-----END RSA PRIVATE KEY-----';
    expect(
      auditText({ note: 'see qrt_join_abcdefghij_klmnopqrst and qri_eyJ2IjoxLCJ0b2tlbiI', pem: pem, plain: 'kept' }),
    ).toBe('{"note":"see [redacted] and [redacted]","pem":"[redacted]","plain":"kept"}');
    expect(auditWord(`qrt_access_abcdefghijklmnop tail`)).toBe('[redacted] tail');
  });

  it('is bounded, and says what was cut', () => {
    const text = auditText({ name: 'x'.repeat(20_000) }) ?? '';
    expect(text.length).toBeLessThan(4_300);
    expect(JSON.parse(text)).toMatchObject({ cutAt: 4_096, of: 20_011 });
    let deep: unknown = 'end';
    for (let level = 0; level < 50; level += 1) deep = { deep };
    expect(auditText(deep)).toContain('[too deep]');
  });

  it('is nothing for nothing', () => {
    expect(auditText(undefined)).toBeNull();
    expect(auditText(null)).toBe('null');
  });
});
