import { expect, it } from 'vitest';
import { buildLoginCommand } from './login-command';

const login = {
  publicUrls: ['https://10.0.0.1:8080', null, 'https://10.0.0.2:8080'],
  servingUrl: 'https://10.0.0.2:8080',
  caFingerprint: 'sha256:ab',
  user: 'admin',
};

it('lists all known replicas, starting with the one that the browser reaches', () => {
  expect(buildLoginCommand(login)).toBe(
    'quorate login --endpoint https://10.0.0.2:8080,https://10.0.0.1:8080 --ca-fingerprint sha256:ab --user admin',
  );
});

it('reads an API token from a file if there is no username', () => {
  expect(buildLoginCommand({ ...login, user: null })).toMatch(/sha256:ab --token-file FILE$/);
});

it('uses only the address of a proxy', () => {
  expect(buildLoginCommand({ ...login, servingUrl: 'https://example.com/quorate', caFingerprint: null })).toBe(
    'quorate login --endpoint https://example.com/quorate --user admin',
  );
});

it('quotes an IPv6 address, and pins no CA without TLS', () => {
  expect(buildLoginCommand({ ...login, servingUrl: 'http://[::1]:8080' })).toBe(
    "quorate login --endpoint 'http://[::1]:8080' --user admin",
  );
});
