import { describe, expect, it } from 'vitest';
import type * as z from 'zod';
import { checkRules } from './rules';
import { ConfigSchema } from './schema';

type Oidc = NonNullable<NonNullable<z.input<typeof ConfigSchema>['access']>['oidc']>;

const provider: Oidc = { issuer: 'https://id.example.com/realm', client_id: 'quorate', role_map: { admins: 'admin' } };
const validate = (overrides: Partial<Oidc>): string[] =>
  checkRules(ConfigSchema.parse({ access: { oidc: { ...provider, ...overrides } } })).map(
    ({ key, rule }) => `${key}: ${rule}`,
  );

describe('OIDC configuration rules', () => {
  it.each<[string, Partial<Oidc>]>([
    ['a provider with a map of roles', {}],
    ['a default role alone', { role_map: {}, default_role: 'viewer' }],
    ['a secret in a file', { client_secret_path: '/etc/quorate/oidc-secret' }],
    [
      'plain HTTP on a loopback address that is allowed',
      { issuer: 'http://127.0.0.9:9000', allow_insecure_issuer: true },
    ],
    ['plain HTTP on ::1 that is allowed', { issuer: 'http://[::1]:9000/realm', allow_insecure_issuer: true }],
  ])('accepts %s', (_title, overrides) => expect(validate(overrides)).toEqual([]));

  it.each<[string, Partial<Oidc>, RegExp]>([
    ['an issuer that is not a URL', { issuer: 'id.example.com' }, /^access\.oidc\.issuer: must be the URL/],
    ['another scheme', { issuer: 'ftp://id.example.com' }, /^access\.oidc\.issuer: must be the URL/],
    [
      'plain HTTP on another host, even with allow_insecure_issuer',
      { issuer: 'http://id.example.com', allow_insecure_issuer: true },
      /^access\.oidc\.issuer: must use https; otherwise an attacker/,
    ],
    [
      'plain HTTP on loopback without allow_insecure_issuer',
      { issuer: 'http://localhost:9000' },
      /set access\.oidc\.allow_insecure_issuer to true$/,
    ],
    [
      'allow_insecure_issuer with an HTTPS issuer',
      { allow_insecure_issuer: true },
      /^access\.oidc\.allow_insecure_issuer: must be false/,
    ],
    ['a query', { issuer: 'https://id.example.com/?a=b' }, /must not contain a query/],
    ['a password in the URL', { issuer: 'https://a:b@id.example.com' }, /must not contain a username/],
    [
      'both forms of the secret',
      { client_secret: 'x', client_secret_path: '/x' },
      /^access\.oidc\.client_secret: cannot be set together with/,
    ],
    ['scopes without openid', { scopes: 'email profile' }, /must include openid/],
    ['scopes with commas and line breaks', { scopes: 'openid\nemail' }, /separated by single spaces/],
    [
      'an empty role map without a default role',
      { role_map: {} },
      /^access\.oidc\.role_map: must have at least one entry/,
    ],
  ])('rejects %s', (_title, overrides, rule) => {
    const problems = validate(overrides);
    expect(problems).toHaveLength(1);
    expect(problems[0]).toMatch(rule);
  });
});
