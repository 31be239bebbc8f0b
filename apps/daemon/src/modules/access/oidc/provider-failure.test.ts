import { AuthorizationResponseError, ClientError } from 'openid-client';
import { describe, expect, it } from 'vitest';
import { classifyProviderError, toOidcError } from './provider-failure';

const clientError = (code: string): ClientError =>
  Object.assign(new ClientError('with a token', { cause: { id_token: 'hunter2' } }), { code });

describe('classifyProviderError', () => {
  it.each<[string, unknown, string, RegExp]>([
    [
      'no connection',
      new TypeError('https://id.example/token: refused'),
      'OIDC_UNAVAILABLE',
      /^https:\/\/id\.example\/token: refused$/,
    ],
    ['a timeout', clientError('OAUTH_TIMEOUT'), 'OIDC_UNAVAILABLE', /OAUTH_TIMEOUT/],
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
  ])('classifies %s', (_description, error, code, reason) => {
    expect(classifyProviderError(error).code).toBe(code);
    expect(classifyProviderError(error).reason).toMatch(reason);
  });

  it('omits untrusted text and tokens from the API error', () => {
    const untrustedError = new AuthorizationResponseError('', {
      cause: new URLSearchParams({ error: '<script>hunter2', error_description: 'hunter2' }),
    });
    for (const error of [untrustedError, clientError('OAUTH_INVALID_RESPONSE')]) {
      const apiError = toOidcError(classifyProviderError(error));
      expect(JSON.stringify([apiError.message, apiError.data, apiError.cause])).not.toContain('hunter2');
    }
  });
});
