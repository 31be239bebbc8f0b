import { describe, expect, it } from 'vitest';
import { isSecretName, toAuditJson, toAuditString } from './redact-input';

describe('audit log redaction', () => {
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
  ])('redacts the value of %s', (name) => {
    expect(toAuditJson({ [name]: 'hunter2-hunter2' })).toBe(`{"${name}":"[redacted]"}`);
    expect(toAuditJson({ deep: [{ [name]: { a: 'hunter2-hunter2' } }] })).not.toContain('hunter2');
  });

  it.each(['tokenId', 'maxUses', 'nextCursor', 'encoding', 'name', 'id', 'role', 'userName', 'passwordChangedAt'])(
    'keeps %s',
    (name) => {
      expect(isSecretName(name)).toBe(false);
    },
  );

  it('keeps null and boolean values of secret fields', () => {
    expect(toAuditJson({ password: null, secret: true, token: 'x' })).toBe(
      '{"password":null,"secret":true,"token":"[redacted]"}',
    );
  });

  it('redacts fields that the schema marks as secret', () => {
    expect(toAuditJson({ answer: 'hunter2', note: 'kept' }, new Set(['answer']))).toBe(
      '{"answer":"[redacted]","note":"kept"}',
    );
  });

  it('redacts tokens, invitations and private keys in any field', () => {
    const pem = '-----BEGIN RSA PRIVATE KEY-----\nMIIabc\n-----END RSA PRIVATE KEY-----';
    expect(
      toAuditJson({ note: 'see qrt_join_abcdefghij_klmnopqrst and qri_eyJ2IjoxLCJ0b2tlbiI', pem: pem, plain: 'kept' }),
    ).toBe('{"note":"see [redacted] and [redacted]","pem":"[redacted]","plain":"kept"}');
    expect(toAuditString(`qrt_access_abcdefghijklmnop tail`)).toBe('[redacted] tail');
  });

  it('truncates long and deeply nested values, and marks the truncation', () => {
    const text = toAuditJson({ name: 'x'.repeat(20_000) }) ?? '';
    expect(text.length).toBeLessThan(4_300);
    expect(JSON.parse(text)).toMatchObject({ cutAt: 4_096, of: 20_011 });
    let deep: unknown = 'end';
    for (let level = 0; level < 50; level += 1) deep = { deep };
    expect(toAuditJson(deep)).toContain('[too deep]');
  });

  it('returns null for undefined', () => {
    expect(toAuditJson(undefined)).toBeNull();
    expect(toAuditJson(null)).toBe('null');
  });
});
