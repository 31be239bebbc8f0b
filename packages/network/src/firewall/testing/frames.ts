/** Builds valid and forged Ethernet broadcasts, as hexadecimal text, for the tests of anti-spoofing. */

import { ipv4ToNumber } from '@quorate/core/networks/network';
import { getInterfaceId } from '@quorate/core/text/ip-ranges';

type Nic = { readonly mac: string; readonly address: string };
/** Returns the EtherType and the packet around a payload. */
type Packet = (payload: string) => string;

const UDP = 17;
const ICMPV6 = 58;
const ROUTER_ADVERTISEMENT = 134;
const NEIGHBOR_SOLICITATION = 135;
const NEIGHBOR_ADVERTISEMENT = 136;
const ECHO_REPLY = 129;
const LINK_LOCAL = 'fe80000000000000';

const hex = (value: number, bytes: number): string => value.toString(16).padStart(2 * bytes, '0');
const toHex = ({ mac, address }: Nic) => ({
  mac: mac.replaceAll(':', ''),
  ipv4: hex(ipv4ToNumber(address), 4),
  ipv6: LINK_LOCAL + Buffer.from(getInterfaceId(mac)).toString('hex'),
});

const arp =
  (mac: string, address: string): Packet =>
  (payload) =>
    `08060001080006040001${mac}${address}${hex(1, 10)}${payload}`;

const udp =
  (source: string, port: number): Packet =>
  (payload) => {
    const length = 8 + payload.length / 2;
    const header = (checksum: number) =>
      `4500${hex(20 + length, 2)}0000000040${hex(UDP, 1)}${hex(checksum, 2)}${source}ffffffff`;
    const sum = (header(0).match(/.{4}/g) ?? []).reduce((total, word) => total + Number.parseInt(word, 16), 0);
    return `0800${header(0xffff - (sum % 0xffff))}${hex(1_000, 2)}${hex(port, 2)}${hex(length, 2)}0000${payload}`;
  };

const icmpv6 =
  (source: string, type: number, target = source): Packet =>
  (payload) => {
    const message = `${hex(type, 1)}${hex(0, 7)}${target}${payload}`;
    return `86dd60000000${hex(message.length / 2, 2)}${hex(ICMPV6, 1)}ff${source}ff02${hex(1, 14)}${message}`;
  };

/** Returns frames by name. `overlayOnly` are valid in an overlay network. The last valid frame is named `IPv4`. */
export const buildFrames = (sender: Nic, victim: Nic) => {
  const own = toHex(sender);
  const other = toHex(victim);
  const random = `${LINK_LOCAL}1122334455667788`;
  const toFrames = (packets: Record<string, Packet>, mac = own.mac) =>
    Object.entries(packets).map(([name, packet]) => ({
      name,
      hex: `ffffffffffff${mac}${packet(Buffer.from(`<frame ${name}>`).toString('hex'))}`,
    }));
  const forged = toFrames({
    'forged IPv4': udp(other.ipv4, 9),
    'no IPv4 source': udp(hex(0, 4), 9),
    'forged ARP address': arp(own.mac, other.ipv4),
    'forged ARP MAC': arp(other.mac, own.ipv4),
    'DHCP response': udp(own.ipv4, 68),
    'VLAN tag': (payload) => `81000005${udp(own.ipv4, 9)(payload)}`,
    'two priority tags': (payload) => `88a8000081000000${udp(other.ipv4, 9)(payload)}`,
    'other protocol': (payload) => `88b5${payload}`,
    'forged IPv6': icmpv6(other.ipv6, NEIGHBOR_SOLICITATION),
    'forged advertisement': icmpv6(own.ipv6, NEIGHBOR_ADVERTISEMENT, other.ipv6),
    'forged advertisement from a random address': icmpv6(random, NEIGHBOR_ADVERTISEMENT, other.ipv6),
    'data from a random address': icmpv6(random, ECHO_REPLY),
    'router advertisement': icmpv6(own.ipv6, ROUTER_ADVERTISEMENT),
  });
  return {
    forged: [...forged, ...toFrames({ 'forged MAC': udp(own.ipv4, 9) }, '525400999999')],
    overlayOnly: toFrames({ 'advertisement of a random address': icmpv6(random, NEIGHBOR_ADVERTISEMENT) }),
    valid: toFrames({
      ARP: arp(own.mac, own.ipv4),
      RARP: (payload) => `8035${payload}`,
      'DHCP request': udp(hex(0, 4), 67),
      advertisement: icmpv6(own.ipv6, NEIGHBOR_ADVERTISEMENT),
      IPv4: udp(own.ipv4, 9),
    }),
  };
};
