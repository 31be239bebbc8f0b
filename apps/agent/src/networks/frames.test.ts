import { blockOf, numberOf } from '@quorate/core/compute/network';
import { compileFilter, type NetworkRules } from '@quorate/core/compute/network-rules';
import { describe, expect, it } from 'vitest';
import { askingPortOf, type Card, wayOf } from './frames';

const OWN = '525400000003';
const NEIGHBOUR = '525400000004';
const TRANSLATOR = '52550a5c0001';
const ALL = 'ffffffffffff';
const GATEWAY = '10.92.0.1';
const DNS = '10.92.0.2';
const card: Card = {
  ...blockOf('10.92.0.0/16'),
  mac: Buffer.from(OWN, 'hex'),
  address: numberOf('10.92.0.3'),
  gateway: numberOf(GATEWAY),
  dns: numberOf(DNS),
  wasAskedFrom: (port) => port === 40_000,
  filter: { blocked: [], rules: [] },
};
const SYN = 2;
const ACK = 16;

const frameOf = (to: string, type: string, body: Buffer, from = OWN) =>
  Buffer.concat([Buffer.from(to + from + type, 'hex'), body]);
const ip = (
  to: string,
  { mac = TRANSLATOR, from = '10.92.0.3', protocol = 6, port = 80, flags = SYN, fragment = 0, words = 5 } = {},
) => {
  const body = Buffer.alloc(words * 4 + 20);
  body.writeUInt8(0x40 + words, 0);
  body.writeUInt16BE(body.length, 2);
  body.writeUInt16BE(fragment, 6);
  body.writeUInt8(protocol, 9);
  body.writeUInt32BE(numberOf(from), 12);
  body.writeUInt32BE(numberOf(to), 16);
  body.writeUInt16BE(40_000, words * 4);
  body.writeUInt16BE(port, words * 4 + 2);
  body.writeUInt8(flags, words * 4 + 13);
  return frameOf(mac, '0800', body);
};
const arp = (from: string, about: string) => {
  const body = Buffer.alloc(28);
  body.writeUInt32BE(numberOf(from), 14);
  body.writeUInt32BE(numberOf(about), 24);
  return frameOf(ALL, '0806', body);
};

describe('a frame of a guest', () => {
  it.each([
    ['for a host outside', ip('192.0.2.7')],
    ['that asks for a name', ip(DNS, { protocol: 17, port: 53 })],
    ['that asks for an address', ip('255.255.255.255', { mac: ALL, protocol: 17, port: 67 })],
    ['that asks who the gateway is', arp('10.92.0.3', GATEWAY)],
    ['that answers a forwarded connection', ip(GATEWAY, { flags: SYN | ACK })],
    ['that answers a forwarded datagram', ip(GATEWAY, { protocol: 17, port: 40_000 })],
  ])('%s goes out', (_, frame) => expect(wayOf(frame, card)).toBe('out'));

  it.each([
    ['for a neighbour', ip('10.92.0.4', { mac: NEIGHBOUR })],
    ['that asks who a neighbour is', arp('10.92.0.3', '10.92.0.4')],
    ['for the loopback, sent to all', ip('127.0.0.1', { mac: ALL })],
  ])('%s stays in its network', (_, frame) => expect(wayOf(frame, card)).toBe('neighbours'));

  it.each<readonly [string, Buffer]>([
    ...[
      '127.0.0.1',
      '127.8.9.10',
      '0.0.0.0',
      GATEWAY,
      DNS,
      '10.92.7.7',
      '10.92.255.255',
      '255.255.255.255',
      '224.0.0.1',
      '169.254.169.254',
      '100.100.100.200',
    ].flatMap((to) => [
      [`that dials ${to}`, ip(to)] as const,
      [`with a datagram for ${to}`, ip(to, { protocol: 17 })] as const,
    ]),
    ['that dials the gateway behind options', ip(GATEWAY, { words: 8 })],
    ['for the gateway in fragments', ip(GATEWAY, { flags: ACK, fragment: 0x2000 })],
    ['for the gateway in a later fragment', ip(GATEWAY, { flags: ACK, fragment: 1 })],
    ['of IPv6 for the translator', frameOf(TRANSLATOR, '86dd', Buffer.alloc(40))],
    ['of IPv6', frameOf('333300000001', '86dd', Buffer.alloc(40))],
    ['with a VLAN tag', frameOf(ALL, '810000000806', arp(GATEWAY, '10.92.0.4').subarray(14))],
    ['that poses as a neighbour', arp('10.92.0.5', '10.92.0.4')],
    ['from the address of the gateway', ip('10.92.0.4', { mac: NEIGHBOUR, from: GATEWAY })],
    ['that poses as the gateway', arp(GATEWAY, '10.92.0.4')],
    ['that gives out addresses', ip('255.255.255.255', { mac: ALL, protocol: 17, port: 68 })],
    ['with the MAC of another', frameOf(NEIGHBOUR, '0800', ip('10.92.0.4').subarray(14), NEIGHBOUR)],
  ])('%s goes nowhere', (_, frame) => expect(wayOf(frame, card)).toBe('nowhere'));

  it('goes nowhere when it is cut short, wherever', () => {
    for (const whole of [ip('192.0.2.7', { words: 15 }), arp('10.92.0.3', GATEWAY)])
      for (let length = 0; length < whole.length; length += 1)
        expect(wayOf(whole.subarray(0, length), card)).toBe('nowhere');
  });
});

describe('the filter', () => {
  const UDP = 17;
  const ICMP = 1;
  const endpoints = [
    { service: 'cluster', hosts: ['192.0.2.10', '198.51.100.0/28'], ports: [2_380, 8_080] },
    { service: 'api', hosts: ['192.0.2.10'], ports: [8_080] },
    { service: 'object-store', hosts: ['192.0.2.20'], ports: [9_000] },
  ];
  const passes = (frame: Buffer, { allow = [], deny = [] }: Partial<NetworkRules> = {}): boolean => {
    const { blocked, networks } = compileFilter(endpoints, [{ network: 'default', allow, deny }]);
    return wayOf(frame, { ...card, filter: { blocked, rules: networks[0]?.rules ?? [] } }) === 'out';
  };
  const etcd = ip('192.0.2.10', { port: 2_380 });
  const api = ip('192.0.2.10', { port: 8_080 });
  const objectStore = ip('192.0.2.20', { port: 9_000 });

  it.each([
    ['TCP', {}],
    ['UDP', { protocol: UDP }],
    ['an established connection', { flags: ACK }],
    ['a first fragment', { fragment: 0x2000 }],
    ['a packet with IP options', { words: 9 }],
  ])('blocks a protected port for %s', (_, how) => {
    for (const address of ['192.0.2.10', '198.51.100.15'])
      expect(passes(ip(address, { ...how, port: 2_380 }))).toBe(false);
    expect(passes(ip('192.0.2.10', { ...how, port: 443 }))).toBe(true);
    expect(passes(ip('192.0.2.11', { ...how, port: 2_380 }))).toBe(true);
  });

  it('drops a first fragment that is too short to hold the whole TCP header', () => {
    const frame = ip('192.0.2.11', { fragment: 0x2000 });
    frame.writeUInt16BE(28, 16);
    expect(passes(frame)).toBe(false);
  });

  it.each<[Partial<NetworkRules>, boolean[]]>([
    [{ allow: ['api'] }, [false, true, false]],
    [{ allow: ['object-store'], deny: ['0.0.0.0/0'] }, [false, false, true]],
    [{ allow: ['192.0.2.0/24:2000-2999'] }, [true, false, false]],
    [{ allow: ['0.0.0.0/0', '192.0.2.10'] }, [false, false, false]],
    [{ allow: ['api'], deny: ['192.0.2.10:8080'] }, [false, false, false]],
  ])('opens only the protected ports that %j names', (rules, expected) => {
    expect([etcd, api, objectStore].map((frame) => passes(frame, rules))).toEqual(expected);
  });

  it('lets the most specific rule decide', () => {
    const rules = { allow: ['203.0.113.0/24'], deny: ['0.0.0.0/0', '203.0.113.7', '203.0.113.0/24:22'] };
    const frames = [
      ip('203.0.113.8'),
      ip('203.0.113.7'),
      ip('203.0.113.8', { port: 22 }),
      ip('192.0.2.99'),
      ip('192.0.2.99', { protocol: ICMP }),
    ];
    expect(frames.map((frame) => passes(frame, rules))).toEqual([true, false, false, false, false]);
  });

  it('lets a guest use DNS and answer forwarded connections when everything is denied', () => {
    for (const frame of [ip(DNS, { protocol: UDP, port: 53 }), ip('192.0.2.99', { flags: SYN | ACK })])
      expect(passes(frame, { deny: ['0.0.0.0/0'] })).toBe(true);
  });

  it('lets nothing out while it cannot be read', () =>
    expect(wayOf(ip('192.0.2.99'), { ...card, filter: null })).toBe('nowhere'));
});

it('only a datagram from the gateway opens its port for answers', () => {
  const frames = [
    ip('10.92.0.3', { from: GATEWAY, protocol: 17 }),
    ip('10.92.0.3', { from: DNS, protocol: 17 }),
    ip('10.92.0.3', { from: GATEWAY }),
  ];
  expect(frames.map((frame) => askingPortOf(frame, card))).toEqual([40_000, null, null]);
});
