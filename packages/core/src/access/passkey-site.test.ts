import { describe, expect, it } from 'vitest';
import { relyingPartyOf, whyNoPasskeys } from './passkey-site';

describe('where passkeys work', () => {
  it.each([
    ['https://10.0.0.10:8080', /IP address/],
    ['https://[fd00::1]:8080', /IP address/],
    ['http://127.0.0.1:8080', /IP address/],
    ['http://q0.example.net', /only over HTTPS/],
    ['http://notlocalhost', /only over HTTPS/],
    ['null', /only in a browser/],
  ])('is not at %s', (origin, why) => expect(whyNoPasskeys(origin)).toMatch(why));

  it.each(['https://q0.example.net:8080', 'https://10.example', 'http://localhost:8080'])('is at %s', (origin) =>
    expect(whyNoPasskeys(origin)).toBeNull(),
  );

  it('is the shared domain for hosts below it, and the host for all others', () => {
    const origins = ['https://q0.example.net:8080', 'https://example.net', 'https://badexample.net'];
    expect(origins.map((origin) => relyingPartyOf(origin, 'example.net'))).toEqual([
      'example.net',
      'example.net',
      'badexample.net',
    ]);
    expect(relyingPartyOf('https://q0.example.net', undefined)).toBe('q0.example.net');
  });
});
