/**
 * Decides where the virtual switch (`switch.ts`) sends an Ethernet frame from a guest in a NAT network. The decision is
 * based on the frame's bytes, and a frame is dropped unless a rule here allows it. The "NAT backend" is QEMU's
 * user-mode network stack, of which each NIC has its own.
 */

import { CLOUD_METADATA_ADDRESSES } from '@quorate/core/compute/cloud-metadata';
import type { AddressRange, FilterRule, GuestFilter } from '@quorate/core/compute/network-rules';

/** A guest's NIC. IPv4 addresses are 32-bit numbers. */
export type Nic = {
  readonly mac: Buffer;
  readonly address: number;
  /** The first address of the network. `top` is the last. */
  readonly base: number;
  readonly top: number;
  readonly gateway: number;
  readonly dns: number;
  /**
   * Returns true if a forwarded port recently delivered a datagram from this UDP port on the node's loopback interface.
   */
  readonly wasForwardedFrom: (port: number) => boolean;
  /**
   * The network's filter. Null if the switch cannot read the filter, in which case no destination outside the node is
   * allowed.
   */
  filter: NetworkFilter | null;
};

export type NetworkFilter = Pick<GuestFilter, 'blocked'> & { readonly rules: readonly FilterRule[] };

/**
 * `out` sends a frame to the NIC's NAT backend, `neighbors` sends it to the VMs of the same network on this node, and
 * `nowhere` drops it.
 */
type Route = 'out' | 'neighbors' | 'nowhere';

const IPV4 = 0x0800;
const ARP = 0x0806;
const ICMP = 1;
const TCP = 6;
const UDP = 17;
const DNS = 53;
const DHCP_SERVER = 67;
const DHCP_CLIENT = 68;
// These fields of the IPv4 header are defined in RFC 791, section 3.1.
const IPV4_HEADER_WORDS_MASK = 0x0f;
const IPV4_FRAGMENT_OFFSET_MASK = 0x1fff;
const IPV4_MORE_FRAGMENTS = 0x2000;
const TCP_ACK_OR_RST = 0x14;
/** The length of the Ethernet header in bytes. */
const ETHERNET_HEADER = 14;
/** The first two bytes of the MAC addresses that QEMU's NAT backend uses. */
const NAT_MAC_PREFIX = 0x5255;
/**
 * The prefix of 169.254.0.0/16. Cloud providers serve a host's credentials in this range and at `METADATA_ADDRESSES`.
 */
const LINK_LOCAL = 0xa9fe;
const METADATA_ADDRESSES = CLOUD_METADATA_ADDRESSES.map((address) =>
  Buffer.from(address.split('.').map(Number)).readUInt32BE(),
);

/**
 * Decides where a frame from the guest goes. Frames that are malformed, spoofed, or neither ARP nor IPv4 are dropped.
 */
export const routeFrame = (frame: Buffer, nic: Nic): Route => {
  if (frame.length < ETHERNET_HEADER + 20 || nic.mac.compare(frame, 6, 12) !== 0) return 'nowhere';
  const type = frame.readUInt16BE(12);
  const isForNat = frame.readUInt16BE(0) === NAT_MAC_PREFIX;
  const isGatewayOrDns = (offset: number) =>
    frame.readUInt32BE(offset) === nic.gateway || frame.readUInt32BE(offset) === nic.dns;
  // A guest must not impersonate the gateway or a neighbor. A guest that has no address yet uses 0.0.0.0.
  const isGuestAddress = (offset: number) =>
    frame.readUInt32BE(offset) === nic.address || frame.readUInt32BE(offset) === 0;
  if (type === ARP) {
    if (frame.length < ETHERNET_HEADER + 28 || !isGuestAddress(ETHERNET_HEADER + 14)) return 'nowhere';
    return isForNat || isGatewayOrDns(ETHERNET_HEADER + 24) ? 'out' : 'neighbors';
  }
  // VLAN-tagged and IPv6 frames are dropped, because they would bypass the spoofing check.
  if (type !== IPV4 || !isGuestAddress(ETHERNET_HEADER + 12)) return 'nowhere';
  const packet = parsePacket(frame);
  if (packet === null) return 'nowhere';
  if (packet.protocol === UDP && packet.toPort === DHCP_CLIENT) return 'nowhere';
  if (packet.protocol === UDP && packet.toPort === DHCP_SERVER && packet.to === 0xffff_ffff) return 'out';
  if (!isForNat) return 'neighbors';
  return mayLeave(packet, nic) ? 'out' : 'nowhere';
};

/**
 * Returns the source port of a UDP datagram that the NAT backend forwards from the node's loopback interface, or null
 * for any other frame.
 */
export const getForwardedUdpPort = (frame: Buffer, { gateway }: Pick<Nic, 'gateway'>): number | null => {
  if (
    frame.length < ETHERNET_HEADER + 20 ||
    frame.readUInt16BE(12) !== IPV4 ||
    frame.readUInt32BE(ETHERNET_HEADER + 12) !== gateway
  )
    return null;
  const packet = parsePacket(frame);
  return packet?.protocol === UDP ? packet.fromPort : null;
};

/**
 * The parsed fields of an IPv4 packet. The ports are null for protocols without ports, and in all fragments but the
 * first.
 */
type Packet = {
  readonly to: number;
  readonly protocol: number;
  readonly fromPort: number | null;
  readonly toPort: number | null;
  /** True for an unfragmented TCP segment with ACK or RST set, which cannot open a connection. */
  readonly isTcpReply: boolean;
};

const parsePacket = (frame: Buffer): Packet | null => {
  const payload = ETHERNET_HEADER + (frame.readUInt8(ETHERNET_HEADER) & IPV4_HEADER_WORDS_MASK) * 4;
  const end = ETHERNET_HEADER + frame.readUInt16BE(ETHERNET_HEADER + 2);
  if (payload < ETHERNET_HEADER + 20 || end > frame.length || payload > end) return null;
  const protocol = frame.readUInt8(ETHERNET_HEADER + 9);
  const fragment = frame.readUInt16BE(ETHERNET_HEADER + 6);
  const hasPorts = (protocol === TCP || protocol === UDP) && (fragment & IPV4_FRAGMENT_OFFSET_MASK) === 0;
  if (hasPorts && end < payload + (protocol === TCP ? 20 : 8)) return null;
  return {
    to: frame.readUInt32BE(ETHERNET_HEADER + 16),
    protocol,
    fromPort: hasPorts ? frame.readUInt16BE(payload) : null,
    toPort: hasPorts ? frame.readUInt16BE(payload + 2) : null,
    // A fragmented segment does not count, because a later fragment could overwrite the flags.
    isTcpReply:
      hasPorts &&
      protocol === TCP &&
      (fragment & IPV4_MORE_FRAGMENTS) === 0 &&
      (frame.readUInt8(payload + 13) & TCP_ACK_OR_RST) !== 0,
  };
};

/**
 * Returns true if the packet may be passed to the NAT backend. The backend maps its own addresses to the host's
 * loopback interface, and connects to any other address, including 127.0.0.1 and 0.0.0.0.
 */
const mayLeave = (packet: Packet, nic: Nic): boolean => {
  const { to, protocol, toPort, isTcpReply } = packet;
  if (to === nic.dns) return toPort === DNS;
  // Forwarded traffic from the node's loopback interface appears to come from the gateway. The guest may reply to that
  // traffic, but may not open a connection.
  if (to === nic.gateway)
    return (
      protocol === ICMP ||
      isTcpReply ||
      (protocol === UDP && (toPort === null || toPort === DHCP_SERVER || nic.wasForwardedFrom(toPort)))
    );
  const firstOctet = to >>> 24;
  const isCloudMetadata = to >>> 16 === LINK_LOCAL || METADATA_ADDRESSES.includes(to);
  return (
    firstOctet !== 0 &&
    firstOctet !== 127 &&
    firstOctet < 224 &&
    !isCloudMetadata &&
    (to < nic.base || to > nic.top) &&
    passesFilter(packet, nic.filter)
  );
};

const passesFilter = ({ to, protocol, toPort, isTcpReply }: Packet, filter: NetworkFilter | null): boolean => {
  if (filter === null) return false;
  // A later fragment has no ports. It cannot overwrite those of the first fragment, and is never delivered without the
  // first fragment.
  if (toPort === null && (protocol === TCP || protocol === UDP)) return true;
  const port = toPort ?? 0;
  const hasAddress = ({ first, last }: AddressRange): boolean => first <= to && to <= last;
  const matches = (rule: FilterRule): boolean => hasAddress(rule) && rule.firstPort <= port && port <= rule.lastPort;
  const isProtected = filter.blocked.some(({ ports, ranges }) => ports.includes(port) && ranges.some(hasAddress));
  // Allowing a whole subnet must not open the management ports in it by accident.
  if (isProtected && !filter.rules.some((rule) => rule.isAllowed && rule.firstPort > 0 && matches(rule))) return false;
  // A segment that cannot open a connection passes a deny rule, so that a guest can reply to clients of its forwarded
  // ports.
  return (isTcpReply && !isProtected) || (filter.rules.find(matches)?.isAllowed ?? true);
};
