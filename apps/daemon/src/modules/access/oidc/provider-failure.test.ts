import { AuthorizationResponseError, ClientError } from 'openid-client';
import { describe, expect, it } from 'vitest';
import { providerFailure, toOidcError } from './provider-failure';

const clientError = (code: string): ClientError =>
  Object.assign(new ClientError('with a token', { cause: { id_token: 'hunter2' } }), { code });

describe('what went wrong at the provider', () => {
  it.each<[string, unknown, string, RegExp]>([
    [
      'no connection',
      new TypeError('https://id.example/token: refused'),
      'OIDC_UNAVAILABLE',
      /^https:\/\/id\.example\/token: refused$/,
    ],
    ['no answer in time', clientError('OAUTH_TIMEOUT'), 'OIDC_UNAVAILABLE', /OAUTH_TIMEOUT/],
    [
      'a wrong secret',
      { error: 'invalid_client' },
      'OIDC_UNAVAILABLE',
      /does not accept this cluster as an OIDC client: invalid_client/,
    ],
    [
      'a wrong token',
      clientError('OAUTH_JWT_CLAIM_COMPARISON_FAILED'),
      'OIDC_REFUSED',
      /OAUTH_JWT_CLAIM_COMPARISON_FAILED/,
    ],
    ['a wrong code', { error: 'invalid_grant' }, 'OIDC_REFUSED', /invalid_grant/],
    ['anything else', { some: 'thing' }, 'OIDC_UNAVAILABLE', /unexpected response/],
  ])('is sorted: %s', (_what, error, code, reason) => {
    expect(providerFailure(error).code).toBe(code);
    expect(providerFailure(error).reason).toMatch(reason);
  });

  it('is told without what strangers and the library put into it', () => {
    const stranger = new AuthorizationResponseError('', {
      cause: new URLSearchParams({ error: '<script>hunter2', error_description: 'hunter2' }),
    });
    for (const error of [stranger, clientError('OAUTH_INVALID_RESPONSE')]) {
      const told = toOidcError(providerFailure(error));
      expect(JSON.stringify([told.message, told.data, told.cause])).not.toContain('hunter2');
    }
  });
});
