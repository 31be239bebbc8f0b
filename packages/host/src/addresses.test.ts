import { isIP } from 'node:net';
import { formatAddress } from '@quorate/core/text/address';
import { describe, expect, it } from 'vitest';
import {
  type HostAddress,
  listReachableAddresses,
  parsePeerUrl,
  parseUnstableAddresses,
  pickAddress,
  readHostAddresses,
} from './addresses';

const hostAddress = (
  address: string,
  interfaceName = 'eth0',
  prefix = address.includes(':') ? 64 : 24,
): HostAddress => ({
  address,
  family: address.includes(':') ? 6 : 4,
  prefix,
  interfaceName,
});
const pick = (addresses: readonly HostAddress[], source: string | null = null, current: string | null = null) =>
  pickAddress(
    { addresses, sources: { 4: source?.includes(':') ? null : source, 6: source?.includes(':') ? source : null } },
    current,
  )?.address ?? null;

describe('the address that a host advertises', () => {
  it.each<[string, Parameters<typeof pick>, string | null]>([
    [
      'is the source address of the default route',
      [[hostAddress('10.0.0.1'), hostAddress('10.0.1.1', 'eth1')], '10.0.1.1'],
      '10.0.1.1',
    ],
    [
      'is not a container bridge address',
      [[hostAddress('172.17.0.1', 'docker0'), hostAddress('10.0.0.1')]],
      '10.0.0.1',
    ],
    ['is a bridge address if there is no other', [[hostAddress('172.17.0.1', 'docker0')]], '172.17.0.1'],
    [
      'is not a /32 address, which is probably a virtual IP',
      [[hostAddress('10.0.0.200', 'eth0', 32), hostAddress('10.0.0.1')], '10.0.0.200'],
      '10.0.0.1',
    ],
    [
      'is a /32 address if the cloud assigns no other',
      [[hostAddress('172.17.0.1', 'docker0'), hostAddress('10.0.0.9', 'eth0', 32)], '10.0.0.9'],
      '10.0.0.9',
    ],
    [
      'stays the same if a virtual IP in the same subnet is listed first',
      [[hostAddress('10.0.0.200'), hostAddress('10.0.0.1')], '10.0.0.200', '10.0.0.1'],
      '10.0.0.1',
    ],
    [
      'changes if the previous address was a virtual IP',
      [[hostAddress('10.0.0.200', 'eth0', 32), hostAddress('10.0.0.1')], '10.0.0.200', '10.0.0.200'],
      '10.0.0.1',
    ],
    ['prefers IPv4 to IPv6', [[hostAddress('2001:db8::1'), hostAddress('10.0.0.1')]], '10.0.0.1'],
    [
      'stays IPv6 if the previous address was IPv6',
      [[hostAddress('2001:db8::1'), hostAddress('10.0.0.1')], '10.0.0.1', '2001:db8::1'],
      '2001:db8::1',
    ],
    [
      'is IPv6 if only a container bridge has IPv4',
      [[hostAddress('172.17.0.1', 'docker0'), hostAddress('2001:db8::1')], '2001:db8::1'],
      '2001:db8::1',
    ],
    [
      'prefers a global IPv6 address to a unique local address',
      [[hostAddress('fd77::1'), hostAddress('2001:db8::1')], 'fd77::1'],
      '2001:db8::1',
    ],
    ['is a local IPv6 address when there is no other', [[hostAddress('fd77::1')]], 'fd77::1'],
    ['is null if the host has no address', [[]], null],
  ])('%s', (_, args, expected) => {
    expect(pick(...args)).toBe(expected);
  });

  it('is never a loopback, link-local or temporary address', () => {
    const entry = (cidr: string, internal = false) => ({
      address: cidr.split('/')[0] ?? '',
      cidr,
      family: cidr.includes(':') ? ('IPv6' as const) : ('IPv4' as const),
      internal,
    });
    const unstable = parseUnstableAddresses(
      '20010db8000000000000000000000005 02 40 00 01     eth0\n20010db8000000000000000000000006 02 40 00 80     eth0\nfe800000000000000000000000000001 02 40 20 80     eth0\n',
    );
    const eth0 = [
      '169.254.7.7/16',
      '192.0.0.1/29',
      'fe80::1/64',
      '2001:db8::5/64',
      '2001:db8::6/64',
      '10.0.0.1/24',
    ].map((cidr) => entry(cidr));
    expect(
      listReachableAddresses({ lo: [entry('127.0.0.1/8', true), entry('10.0.0.200/32', true)], eth0 }, unstable),
    ).toEqual([hostAddress('2001:db8::6'), hostAddress('10.0.0.1')]);
  });

  it('is detected from the routes of the real host', async () => {
    const snapshot = await readHostAddresses();
    for (const source of [snapshot.sources[4], snapshot.sources[6]].filter((candidate) => candidate !== null))
      expect(isIP(source)).not.toBe(0);
  });
});

describe('parsePeerUrl', () => {
  it.each([
    ['https://10.0.0.1:2380', { host: '10.0.0.1', port: 2380 }],
    ['https://n1.example.org', { host: 'n1.example.org', port: 2380 }],
    ['https://[2001:db8::1]:443', { host: '2001:db8::1', port: 2380 }],
    ['https://[2001:db8::1]:12380/', { host: '2001:db8::1', port: 12380 }],
  ])('parses %s', (text, expected) => {
    expect(parsePeerUrl(text)).toEqual(expected);
  });

  it.each([
    '',
    'n1:2380',
    'http://n1:2380',
    'https://n1:2380/path',
    'https://u@n1:2380',
    'https://n1:99999',
    'https://n1:2380?x',
  ])('rejects %j', (text) => {
    expect(() => parsePeerUrl(text)).toThrow(expect.objectContaining({ code: 'INVALID_INPUT' }));
  });
});

describe('formatAddress', () => {
  it('puts IPv6 in brackets', () => {
    expect(formatAddress({ host: '::1', port: 1 })).toBe('[::1]:1');
    expect(formatAddress({ host: 'n1', port: 2380 })).toBe('n1:2380');
  });
});
