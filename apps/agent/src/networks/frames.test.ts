import { ipv4ToNumber, parseCidr } from '@quorate/core/compute/network';
import { compileFilter, type NetworkRules } from '@quorate/core/compute/network-rules';
import { describe, expect, it } from 'vitest';
import { getForwardedUdpPort, type Nic, routeFrame } from './frames';

const GUEST_MAC = '525400000003';
const NEIGHBOR_MAC = '525400000004';
const NAT_MAC = '52550a5c0001';
const BROADCAST_MAC = 'ffffffffffff';
const GATEWAY = '10.92.0.1';
const DNS = '10.92.0.2';
const nic: Nic = {
  ...parseCidr('10.92.0.0/16'),
  mac: Buffer.from(GUEST_MAC, 'hex'),
  address: ipv4ToNumber('10.92.0.3'),
  gateway: ipv4ToNumber(GATEWAY),
  dns: ipv4ToNumber(DNS),
  wasForwardedFrom: (port) => port === 40_000,
  filter: { blocked: [], rules: [] },
};
const SYN = 2;
const ACK = 16;

const ethernetFrame = (to: string, type: string, body: Buffer, from = GUEST_MAC) =>
  Buffer.concat([Buffer.from(to + from + type, 'hex'), body]);
/**
 * Builds a frame with an IPv4 packet, by default a TCP SYN from the guest. `words` is the IP header length in 32-bit
 * words.
 */
const ip = (
  to: string,
  { mac = NAT_MAC, from = '10.92.0.3', protocol = 6, port = 80, flags = SYN, fragment = 0, words = 5 } = {},
) => {
  const body = Buffer.alloc(words * 4 + 20);
  body.writeUInt8(0x40 + words, 0);
  body.writeUInt16BE(body.length, 2);
  body.writeUInt16BE(fragment, 6);
  body.writeUInt8(protocol, 9);
  body.writeUInt32BE(ipv4ToNumber(from), 12);
  body.writeUInt32BE(ipv4ToNumber(to), 16);
  body.writeUInt16BE(40_000, words * 4);
  body.writeUInt16BE(port, words * 4 + 2);
  body.writeUInt8(flags, words * 4 + 13);
  return ethernetFrame(mac, '0800', body);
};
const arp = (from: string, target: string) => {
  const body = Buffer.alloc(28);
  body.writeUInt32BE(ipv4ToNumber(from), 14);
  body.writeUInt32BE(ipv4ToNumber(target), 24);
  return ethernetFrame(BROADCAST_MAC, '0806', body);
};

describe('routeFrame', () => {
  it.each([
    ['for an external host', ip('192.0.2.7')],
    ['with a DNS query', ip(DNS, { protocol: 17, port: 53 })],
    ['with a DHCP request', ip('255.255.255.255', { mac: BROADCAST_MAC, protocol: 17, port: 67 })],
    ['with an ARP request for the gateway', arp('10.92.0.3', GATEWAY)],
    ['that answers a forwarded connection', ip(GATEWAY, { flags: SYN | ACK })],
    ['that answers a forwarded datagram', ip(GATEWAY, { protocol: 17, port: 40_000 })],
  ])('sends a frame %s to the NAT backend', (_, frame) => expect(routeFrame(frame, nic)).toBe('out'));

  it.each([
    ['for a neighbor', ip('10.92.0.4', { mac: NEIGHBOR_MAC })],
    ['with an ARP request for a neighbor', arp('10.92.0.3', '10.92.0.4')],
    ['that is broadcast to the loopback address', ip('127.0.0.1', { mac: BROADCAST_MAC })],
  ])('keeps a frame %s in the local network', (_, frame) => expect(routeFrame(frame, nic)).toBe('neighbors'));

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
      [`that connects to ${to}`, ip(to)] as const,
      [`with a datagram for ${to}`, ip(to, { protocol: 17 })] as const,
    ]),
    ['that connects to the gateway with IP options', ip(GATEWAY, { words: 8 })],
    ['for the gateway in fragments', ip(GATEWAY, { flags: ACK, fragment: 0x2000 })],
    ['for the gateway in a later fragment', ip(GATEWAY, { flags: ACK, fragment: 1 })],
    ['with IPv6 for the NAT backend', ethernetFrame(NAT_MAC, '86dd', Buffer.alloc(40))],
    ['with IPv6 multicast', ethernetFrame('333300000001', '86dd', Buffer.alloc(40))],
    ['with a VLAN tag', ethernetFrame(BROADCAST_MAC, '810000000806', arp(GATEWAY, '10.92.0.4').subarray(14))],
    ['that impersonates a neighbor', arp('10.92.0.5', '10.92.0.4')],
    ['from the address of the gateway', ip('10.92.0.4', { mac: NEIGHBOR_MAC, from: GATEWAY })],
    ['that impersonates the gateway', arp(GATEWAY, '10.92.0.4')],
    ['with a DHCP server response', ip('255.255.255.255', { mac: BROADCAST_MAC, protocol: 17, port: 68 })],
    [
      'with a spoofed source MAC address',
      ethernetFrame(NEIGHBOR_MAC, '0800', ip('10.92.0.4').subarray(14), NEIGHBOR_MAC),
    ],
  ])('drops a frame %s', (_, frame) => expect(routeFrame(frame, nic)).toBe('nowhere'));

  it('drops a frame that is truncated at any length', () => {
    for (const frame of [ip('192.0.2.7', { words: 15 }), arp('10.92.0.3', GATEWAY)])
      for (let length = 0; length < frame.length; length += 1)
        expect(routeFrame(frame.subarray(0, length), nic)).toBe('nowhere');
  });
});

describe('network filter', () => {
  const UDP = 17;
  const ICMP = 1;
  const endpoints = [
    { service: 'cluster', hosts: ['192.0.2.10', '198.51.100.0/28'], ports: [2_380, 8_080] },
    { service: 'api', hosts: ['192.0.2.10'], ports: [8_080] },
    { service: 'object-store', hosts: ['192.0.2.20'], ports: [9_000] },
  ];
  const passes = (frame: Buffer, { allow = [], deny = [] }: Partial<NetworkRules> = {}): boolean => {
    const { blocked, networks } = compileFilter(endpoints, [{ network: 'default', allow, deny }]);
    return routeFrame(frame, { ...nic, filter: { blocked, rules: networks[0]?.rules ?? [] } }) === 'out';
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
  ])('blocks a protected port for %s', (_, options) => {
    for (const address of ['192.0.2.10', '198.51.100.15'])
      expect(passes(ip(address, { ...options, port: 2_380 }))).toBe(false);
    expect(passes(ip('192.0.2.10', { ...options, port: 443 }))).toBe(true);
    expect(passes(ip('192.0.2.11', { ...options, port: 2_380 }))).toBe(true);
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

  it('applies the most specific rule', () => {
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

  it('blocks outbound traffic while the filter cannot be read', () =>
    expect(routeFrame(ip('192.0.2.99'), { ...nic, filter: null })).toBe('nowhere'));
});

it('reports a forwarded UDP source port only for a datagram from the gateway', () => {
  const frames = [
    ip('10.92.0.3', { from: GATEWAY, protocol: 17 }),
    ip('10.92.0.3', { from: DNS, protocol: 17 }),
    ip('10.92.0.3', { from: GATEWAY }),
  ];
  expect(frames.map((frame) => getForwardedUdpPort(frame, nic))).toEqual([40_000, null, null]);
});
