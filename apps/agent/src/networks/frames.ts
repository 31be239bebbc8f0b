/** What becomes of an Ethernet frame that a guest in a nat network sends. Decided on its bytes alone, and denied unless a rule here lets it pass. */
import type { AddressRange, FilterRule, GuestFilter } from '@quorate/core/compute/network-rules';
import { CLOUD_METADATA_ADDRESSES } from '@quorate/kit/cloud-metadata';

/** A network card, with addresses as numbers. */
export type Card = {
  readonly mac: Buffer;
  readonly address: number;
  /** The block of its network. */
  readonly base: number;
  readonly top: number;
  readonly gateway: number;
  readonly dns: number;
  /** Whether a forward has lately brought it a datagram from this UDP port of the node's loopback. */
  readonly wasAskedFrom: (port: number) => boolean;
  /** The filter of its network. Null if the switch cannot read the filter: no destination outside the node is allowed then. */
  filter: NetworkFilter | null;
};

export type NetworkFilter = Pick<GuestFilter, 'blocked'> & { readonly rules: readonly FilterRule[] };

/** `out`: to the machine's own translator. `neighbours`: to machines of its network on this node. */
type Way = 'out' | 'neighbours' | 'nowhere';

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
/** Of Ethernet. */
const HEADER = 14;
/** How the MACs begin that QEMU's translator gives itself. */
const TRANSLATOR_MAC = 0x5255;
/** Where clouds tell a host its credentials: in 169.254.0.0/16, and at these. */
const LINK_LOCAL = 0xa9fe;
const METADATA = CLOUD_METADATA_ADDRESSES.map((address) => Buffer.from(address.split('.').map(Number)).readUInt32BE());

export const wayOf = (frame: Buffer, card: Card): Way => {
  if (frame.length < HEADER + 20 || card.mac.compare(frame, 6, 12) !== 0) return 'nowhere';
  const type = frame.readUInt16BE(12);
  const isForTranslator = frame.readUInt16BE(0) === TRANSLATOR_MAC;
  const isOfNode = (at: number) => frame.readUInt32BE(at) === card.gateway || frame.readUInt32BE(at) === card.dns;
  // Nobody poses as the gateway, or as a neighbour. 0: it has no address yet.
  const isOwn = (at: number) => frame.readUInt32BE(at) === card.address || frame.readUInt32BE(at) === 0;
  if (type === ARP) {
    if (frame.length < HEADER + 28 || !isOwn(HEADER + 14)) return 'nowhere';
    return isForTranslator || isOfNode(HEADER + 24) ? 'out' : 'neighbours';
  }
  // Within a VLAN tag, or by IPv6, it could do so all the same.
  if (type !== IPV4 || !isOwn(HEADER + 12)) return 'nowhere';
  const packet = packetOf(frame);
  if (packet === null) return 'nowhere';
  if (packet.protocol === UDP && packet.toPort === DHCP_CLIENT) return 'nowhere';
  if (packet.protocol === UDP && packet.toPort === DHCP_SERVER && packet.to === 0xffff_ffff) return 'out';
  if (!isForTranslator) return 'neighbours';
  return mayLeave(packet, card) ? 'out' : 'nowhere';
};

/** The UDP port of the node's loopback that this frame of the translator comes from; null: it is something else. */
export const askingPortOf = (frame: Buffer, { gateway }: Pick<Card, 'gateway'>): number | null => {
  if (frame.length < HEADER + 20 || frame.readUInt16BE(12) !== IPV4 || frame.readUInt32BE(HEADER + 12) !== gateway)
    return null;
  const packet = packetOf(frame);
  return packet?.protocol === UDP ? packet.fromPort : null;
};

/** Ports are null in what has none, and in all fragments but the first. */
type Packet = {
  readonly to: number;
  readonly protocol: number;
  readonly fromPort: number | null;
  readonly toPort: number | null;
  readonly isAnswer: boolean;
};

const packetOf = (frame: Buffer): Packet | null => {
  const payload = HEADER + (frame.readUInt8(HEADER) & IPV4_HEADER_WORDS_MASK) * 4;
  const end = HEADER + frame.readUInt16BE(HEADER + 2);
  if (payload < HEADER + 20 || end > frame.length || payload > end) return null;
  const protocol = frame.readUInt8(HEADER + 9);
  const fragment = frame.readUInt16BE(HEADER + 6);
  const hasPorts = (protocol === TCP || protocol === UDP) && (fragment & IPV4_FRAGMENT_OFFSET_MASK) === 0;
  if (hasPorts && end < payload + (protocol === TCP ? 20 : 8)) return null;
  return {
    to: frame.readUInt32BE(HEADER + 16),
    protocol,
    fromPort: hasPorts ? frame.readUInt16BE(payload) : null,
    toPort: hasPorts ? frame.readUInt16BE(payload + 2) : null,
    // Of a segment in fragments, a later one could bring other flags.
    isAnswer:
      hasPorts &&
      protocol === TCP &&
      (fragment & IPV4_MORE_FRAGMENTS) === 0 &&
      (frame.readUInt8(payload + 13) & TCP_ACK_OR_RST) !== 0,
  };
};

/** QEMU's translator takes its own addresses for the host's loopback, and dials whatever else it is given, 127.0.0.1 and 0.0.0.0 too. */
const mayLeave = (packet: Packet, card: Card): boolean => {
  const { to, protocol, toPort, isAnswer } = packet;
  if (to === card.dns) return toPort === DNS;
  // What a forward brings from the node's loopback seems to come from the gateway: it is answered, but nothing is begun.
  if (to === card.gateway)
    return (
      protocol === ICMP ||
      isAnswer ||
      (protocol === UDP && (toPort === null || toPort === DHCP_SERVER || card.wasAskedFrom(toPort)))
    );
  const first = to >>> 24;
  const isOfCloud = to >>> 16 === LINK_LOCAL || METADATA.includes(to);
  return (
    first !== 0 &&
    first !== 127 &&
    first < 224 &&
    !isOfCloud &&
    (to < card.base || to > card.top) &&
    passesFilter(packet, card.filter)
  );
};

const passesFilter = ({ to, protocol, toPort, isAnswer }: Packet, filter: NetworkFilter | null): boolean => {
  if (filter === null) return false;
  // A later fragment has no ports. It cannot overwrite those of the first fragment, and is never delivered without that one.
  if (toPort === null && (protocol === TCP || protocol === UDP)) return true;
  const port = toPort ?? 0;
  const hasAddress = ({ first, last }: AddressRange): boolean => first <= to && to <= last;
  const matches = (rule: FilterRule): boolean => hasAddress(rule) && rule.firstPort <= port && port <= rule.lastPort;
  const isProtected = filter.blocked.some(({ ports, ranges }) => ports.includes(port) && ranges.some(hasAddress));
  // Allowing a whole subnet must not open the management ports in it by accident.
  if (isProtected && !filter.rules.some((rule) => rule.isAllowed && rule.firstPort > 0 && matches(rule))) return false;
  // A segment that cannot open a connection passes a deny rule, so that a guest can answer clients of its forwarded ports.
  return (isAnswer && !isProtected) || (filter.rules.find(matches)?.isAllowed ?? true);
};
