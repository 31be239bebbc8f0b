import { describe, expect, it } from 'vitest';
import { isOidcCallback } from './oidc-callback';

describe('isOidcCallback', () => {
  it.each([
    ['/sign-in', '?code=x&state=y', true],
    ['/sign-in.html', '?error=access_denied&state=y', true],
    ['/sign-in', '?code=x', false],
    ['/sign-in', '', false],
    ['/members', '?code=x&state=y', false],
  ])('for %s%s returns %s', (pathname, search, expected) =>
    expect(isOidcCallback({ pathname, search })).toBe(expected),
  );
});
