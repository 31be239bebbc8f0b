import { describe, expect, it } from 'vitest';
import { parseInitialCluster } from '../config/initial-cluster';
import { canonicalAddress, isLoopbackHost, isWildcardHost, normalizeUrl, parseAddress, parsePlainUrl } from './address';

describe('parseAddress', () => {
  it.each([
    ['0.0.0.0:8080', '0.0.0.0', 8080],
    ['[::1]:0', '::1', 0],
    ['Host-1.example:65535', 'host-1.example', 65_535],
  ])('parses %s', (text, host, port) => {
    expect(parseAddress(text)).toEqual({ host, port });
  });

  it.each([
    '',
    '8080',
    ':8080',
    'h',
    'h:',
    'h:65536',
    'h:-1',
    'h:80x',
    '::1:80',
    'h :80',
    '-h:80',
    'https://h:80',
    'h:80/',
  ])('rejects %j', (text) => {
    expect(parseAddress(text)).toBeNull();
  });
});

describe('parsePlainUrl', () => {
  it('splits a URL into scheme, host, port and remainder', () => {
    expect(parsePlainUrl('https://[fd00::1]:2380/raft?x')).toEqual({
      scheme: 'https',
      host: 'fd00::1',
      port: 2380,
      rest: '/raft?x',
    });
    expect(parsePlainUrl('http://h:80')).toEqual({ scheme: 'http', host: 'h', port: 80, rest: '' });
  });

  it.each(['h:80', 'https://h', 'https://:80', 'https://u:p@h:80', 'https://h:99999', 'https:// h:80'])(
    'rejects %j',
    (text) => {
      expect(parsePlainUrl(text)).toBeNull();
    },
  );
});

describe('host and URL helpers', () => {
  it('distinguishes loopback addresses from similar-looking hosts', () => {
    expect(['127.0.0.1', '127.8.9.10', '::1', 'localhost'].every(isLoopbackHost)).toBe(true);
    expect(
      ['10.0.0.1', '127.0.0.1.example.org', '127.0.0.256', '0.0.0.0', '::', 'localhost.example'].some(isLoopbackHost),
    ).toBe(false);
  });

  it('recognizes wildcard addresses', () => {
    expect(['0.0.0.0', '::'].every(isWildcardHost)).toBe(true);
    expect(isWildcardHost('127.0.0.1')).toBe(false);
  });

  it('normalizes equivalent URLs to the same text', () => {
    expect(normalizeUrl('https://Host:2380/')).toBe('https://host:2380');
    expect(normalizeUrl('https://[FD00::1]:02380')).toBe('https://[fd00::1]:2380');
    expect(normalizeUrl('not a url')).toBe('not a url');
  });
});

describe('parseInitialCluster', () => {
  it('parses names and URLs, ignoring surrounding whitespace', () => {
    expect(parseInitialCluster('n0=https://a:1, n1 = https://b:2')).toEqual([
      { name: 'n0', peerUrl: 'https://a:1' },
      { name: 'n1', peerUrl: 'https://b:2' },
    ]);
  });

  it.each(['', 'n0', 'n0=', '=https://a:1', 'n0=https://a:1,'])('rejects %j', (text) => {
    expect(parseInitialCluster(text)).toBeNull();
  });
});

describe('IP address notations', () => {
  it.each([
    ['192.0.2.7', '192.0.2.7'],
    ['[::FFFF:c000:207]', '192.0.2.7'],
    ['2001:0DB8:0:0:0:0:0:1', '2001:db8::1'],
    ['fe80::1%eth0', 'fe80::1'],
    ['127.0.0.999', null],
    ['127.08.0.1', null],
    ['example.org', null],
  ])('converts %s to %s', (text, expected) => {
    expect(canonicalAddress(text)).toBe(expected);
  });

  it.each(['127.0.22.1', '[::1]', '0:0:0:0:0:0:0:1', '::ffff:7f00:1', 'LocalHost'])('%s is loopback', (host) => {
    expect(isLoopbackHost(host)).toBe(true);
  });

  it.each(['128.0.0.1', '::2', 'n1.localhost.example', '127.0.0.1.example.org', '127.0.0.999'])(
    '%s is not loopback',
    (host) => {
      expect(isLoopbackHost(host)).toBe(false);
    },
  );
});
