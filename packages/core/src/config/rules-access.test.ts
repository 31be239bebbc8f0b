import { describe, expect, it } from 'vitest';
import type { z } from 'zod';
import { checkRules } from './rules';
import { ConfigSchema } from './schema';

type Oidc = NonNullable<NonNullable<z.input<typeof ConfigSchema>['access']>['oidc']>;

const provider: Oidc = { issuer: 'https://id.example.com/realm', client_id: 'quorate', role_map: { admins: 'admin' } };
const problemsOf = (part: Partial<Oidc>): string[] =>
  checkRules(ConfigSchema.parse({ access: { oidc: { ...provider, ...part } } })).map(
    ({ key, rule }) => `${key}: ${rule}`,
  );

describe('the rules of the identity provider', () => {
  it.each<[string, Partial<Oidc>]>([
    ['a provider with a map of roles', {}],
    ['a default role alone', { role_map: {}, default_role: 'viewer' }],
    ['a secret in a file', { client_secret_path: '/etc/quorate/oidc-secret' }],
    [
      'plain HTTP on a loopback address that is allowed',
      { issuer: 'http://127.0.0.9:9000', allow_insecure_issuer: true },
    ],
    ['plain HTTP on ::1 that is allowed', { issuer: 'http://[::1]:9000/realm', allow_insecure_issuer: true }],
  ])('accept %s', (_what, part) => expect(problemsOf(part)).toEqual([]));

  it.each<[string, Partial<Oidc>, RegExp]>([
    ['what is no URL', { issuer: 'id.example.com' }, /^access\.oidc\.issuer: must be the URL/],
    ['another scheme', { issuer: 'ftp://id.example.com' }, /^access\.oidc\.issuer: must be the URL/],
    [
      'plain HTTP elsewhere, allowed or not',
      { issuer: 'http://id.example.com', allow_insecure_issuer: true },
      /^access\.oidc\.issuer: must use https; otherwise an attacker/,
    ],
    [
      'plain HTTP on loopback that nobody allowed',
      { issuer: 'http://localhost:9000' },
      /set access\.oidc\.allow_insecure_issuer to true$/,
    ],
    [
      'an allowance without a use',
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
    ['a map that lets nobody in', { role_map: {} }, /^access\.oidc\.role_map: must have at least one entry/],
  ])('refuse %s', (_what, part, rule) => {
    const problems = problemsOf(part);
    expect(problems).toHaveLength(1);
    expect(problems[0]).toMatch(rule);
  });
});
