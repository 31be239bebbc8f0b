import { describe, expect, it } from 'vitest';
import { getPasskeyUnsupportedReason, getRelyingPartyId } from './passkey-site';

describe('passkey origins', () => {
  it.each([
    ['https://10.0.0.10:8080', /IP address/],
    ['https://[fd00::1]:8080', /IP address/],
    ['http://127.0.0.1:8080', /IP address/],
    ['http://q0.example.net', /only over HTTPS/],
    ['http://notlocalhost', /only over HTTPS/],
    ['null', /only in a browser/],
  ])('reports why passkeys are unsupported at %s', (origin, reason) =>
    expect(getPasskeyUnsupportedReason(origin)).toMatch(reason),
  );

  it.each(['https://q0.example.net:8080', 'https://10.example', 'http://localhost:8080'])(
    'supports passkeys at %s',
    (origin) => expect(getPasskeyUnsupportedReason(origin)).toBeNull(),
  );

  it('uses the shared domain as the relying party ID for its subdomains, and the host name otherwise', () => {
    const origins = ['https://q0.example.net:8080', 'https://example.net', 'https://badexample.net'];
    expect(origins.map((origin) => getRelyingPartyId(origin, 'example.net'))).toEqual([
      'example.net',
      'example.net',
      'badexample.net',
    ]);
    expect(getRelyingPartyId('https://q0.example.net', undefined)).toBe('q0.example.net');
  });
});
