import { isIP } from 'node:net';
import { formatAddress } from '@quorate/core/config/address';
import { describe, expect, it } from 'vitest';
import { fleetingIn, type HostAddress, parsePeerUrl, pickAddress, reachableOf, seeAddresses } from './addresses';

const at = (address: string, interfaceName = 'eth0', prefix = address.includes(':') ? 64 : 24): HostAddress => ({
  address,
  family: address.includes(':') ? 6 : 4,
  prefix,
  interfaceName,
});
const pick = (addresses: readonly HostAddress[], source: string | null = null, keep: string | null = null) =>
  pickAddress(
    { addresses, sources: { 4: source?.includes(':') ? null : source, 6: source?.includes(':') ? source : null } },
    keep,
  )?.address ?? null;

describe('the address under which others reach this host', () => {
  it.each<[string, Parameters<typeof pick>, string | null]>([
    ['is the one that leaves by the default route', [[at('10.0.0.1'), at('10.0.1.1', 'eth1')], '10.0.1.1'], '10.0.1.1'],
    ['is no container bridge', [[at('172.17.0.1', 'docker0'), at('10.0.0.1')]], '10.0.0.1'],
    ['is a bridge when there is nothing else', [[at('172.17.0.1', 'docker0')]], '172.17.0.1'],
    [
      'is no virtual one that is alone in its network',
      [[at('10.0.0.200', 'eth0', 32), at('10.0.0.1')], '10.0.0.200'],
      '10.0.0.1',
    ],
    [
      'is alone in its network where the cloud gives nothing else',
      [[at('172.17.0.1', 'docker0'), at('10.0.0.9', 'eth0', 32)], '10.0.0.9'],
      '10.0.0.9',
    ],
    [
      'stays what it was beside a virtual one of the same network that comes first',
      [[at('10.0.0.200'), at('10.0.0.1')], '10.0.0.200', '10.0.0.1'],
      '10.0.0.1',
    ],
    [
      'is given up when it was a virtual one',
      [[at('10.0.0.200', 'eth0', 32), at('10.0.0.1')], '10.0.0.200', '10.0.0.200'],
      '10.0.0.1',
    ],
    ['is IPv4 before IPv6', [[at('2001:db8::1'), at('10.0.0.1')]], '10.0.0.1'],
    ['stays IPv6 where it was that', [[at('2001:db8::1'), at('10.0.0.1')], '10.0.0.1', '2001:db8::1'], '2001:db8::1'],
    [
      'is IPv6 where only containers have IPv4',
      [[at('172.17.0.1', 'docker0'), at('2001:db8::1')], '2001:db8::1'],
      '2001:db8::1',
    ],
    ['is a global IPv6 address before a local one', [[at('fd77::1'), at('2001:db8::1')], 'fd77::1'], '2001:db8::1'],
    ['is a local IPv6 address when there is no other', [[at('fd77::1')]], 'fd77::1'],
    ['is none where there is none', [[]], null],
  ])('%s', (_, args, expected) => {
    expect(pick(...args)).toBe(expected);
  });

  it('is none that is valid on one cable, on this host alone, or about to go', () => {
    const entry = (cidr: string, internal = false) => ({
      address: cidr.split('/')[0] ?? '',
      cidr,
      family: cidr.includes(':') ? ('IPv6' as const) : ('IPv4' as const),
      internal,
    });
    const fleeting = fleetingIn(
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
    expect(reachableOf({ lo: [entry('127.0.0.1/8', true), entry('10.0.0.200/32', true)], eth0 }, fleeting)).toEqual([
      at('2001:db8::6'),
      at('10.0.0.1'),
    ]);
  });

  it('is looked for on this machine', async () => {
    const seen = await seeAddresses();
    for (const source of [seen.sources[4], seen.sources[6]].filter((one) => one !== null))
      expect(isIP(source)).not.toBe(0);
  });
});

describe('parsePeerUrl', () => {
  it.each([
    ['https://10.0.0.1:2380', { host: '10.0.0.1', port: 2380 }],
    ['https://n1.example.org', { host: 'n1.example.org', port: 2380 }],
    ['https://[2001:db8::1]:443', { host: '2001:db8::1', port: 2380 }],
    ['https://[2001:db8::1]:12380/', { host: '2001:db8::1', port: 12380 }],
  ])('reads %s', (text, expected) => {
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
  ])('refuses %j', (text) => {
    expect(() => parsePeerUrl(text)).toThrow(expect.objectContaining({ code: 'INVALID_INPUT' }));
  });
});

describe('formatAddress', () => {
  it('puts IPv6 in brackets', () => {
    expect(formatAddress({ host: '::1', port: 1 })).toBe('[::1]:1');
    expect(formatAddress({ host: 'n1', port: 2380 })).toBe('n1:2380');
  });
});
