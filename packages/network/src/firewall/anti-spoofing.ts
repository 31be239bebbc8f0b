/** The rules that keep a guest from using addresses that are not its own, and from acting as a DHCP server or router. */

import type { LocalPort } from '@quorate/core/networks/network-state';
import { getInterfaceId, LINK_LOCAL_CIDR } from '@quorate/core/text/ip-ranges';
import { type Chain, formatRange, matchAny, quoteTap } from './syntax';

/** The EtherType of RARP, with which QEMU announces a MAC address after a migration. */
export const RARP = '0x8035';
/** Frames for these addresses skip a bridge's prerouting hook, and go directly to its input hook (IEEE 802.1D). */
export const BRIDGE_CONTROL_FRAMES = 'ether daddr 01:80:c2:00:00:00-01:80:c2:00:00:0f';
/** The lower half of the IPv6 source address, and of the target of a neighbor advertisement (RFC 4861, 4.4). */
const SOURCE_INTERFACE_ID = '@nh,128,64';
const TARGET_INTERFACE_ID = '@th,128,64';

/**
 * Matches a random link-local address (RFC 7217) at a bit offset. Its interface ID is neither derived from a MAC address
 * nor a small number, so the address cannot be that of the gateway or one that Quorate has assigned.
 */
const matchRandomLinkLocal = (header: '@nh' | '@th', offset: number): string =>
  `${header},${offset},16 0xfe80 ${header},${offset + 64},16 != 0 ${header},${offset + 88},16 != 0xfffe`;
const RANDOM_SOURCE = `ether type ip6 ${matchRandomLinkLocal('@nh', 64)}`;
/** Such an address is allowed only for finding neighbors, and for getting the assigned address by DHCPv6. */
const RANDOM_SOURCE_RULES = [
  `${RANDOM_SOURCE} icmpv6 type { nd-router-solicit, nd-neighbor-solicit, nd-neighbor-advert } accept`,
  `${RANDOM_SOURCE} udp dport 547 accept`,
];

/**
 * Returns the chain `anti_spoofing` and the chains that it uses. They accept valid frames from `ports` and drop all
 * other frames. The IP addresses of a port are checked only if Quorate has assigned its IPv4 address.
 *
 * @param ipv6Cidr - The network's prefix. Null on a host bridge, where a guest can use its interface ID in any prefix.
 */
export const renderAntiSpoofing = (ports: readonly LocalPort[], ipv6Cidr: string | null): Chain[] => {
  const managed = ports.filter(({ address }) => address !== null);
  const unmanaged = ports.filter(({ address }) => address === null);
  const macs = ports.map((port) => `${quoteTap(port)} . ${port.mac}`);
  // Linux chooses the NIC for a packet by its destination, so a NIC also sends from the VM's other NICs' addresses.
  // On a host bridge, a NIC without security groups must not carry the traffic of a NIC with them.
  const listAllowed = (getValue: (owner: LocalPort) => string | null): string[] =>
    managed.flatMap((port) =>
      managed
        .filter((owner) => owner.vmId === port.vmId && (port.securityGroups || !owner.securityGroups))
        .map((owner) => `${quoteTap(port)} . ${getValue(owner)}`),
    );
  const addresses = [
    ...listAllowed(({ address }) => address),
    ...managed.flatMap((port) => (port.floatingAddresses ?? []).map((address) => `${quoteTap(port)} . ${address}`)),
  ];
  const ids = listAllowed(({ mac }) => `0x${Buffer.from(getInterfaceId(mac)).toString('hex')}`);
  const anyProtocol = [
    // This also drops frames with a VLAN tag, which could hide a packet from the other checks.
    `ether type != { ip, arp, ip6, ${RARP} } drop`,
    `ether type ${RARP} accept`,
    ...matchAny('ether type arp iifname . arp saddr ether !=', macs, 'drop'),
    'udp dport { 68, 546 } drop',
    'icmpv6 type { nd-router-advert, nd-redirect } drop',
    // Fragments could hide the type of a neighbor discovery message, which always has this hop limit (RFC 6980).
    'ip6 hoplimit 255 exthdr frag exists drop',
  ];
  const ipv4 = [
    ...matchAny('iifname . ip saddr', addresses, 'accept'),
    ...matchAny('iifname . arp saddr ip', addresses, 'accept'),
    // A guest that has no address yet sends DHCP requests and checks for address conflicts.
    'ip saddr 0.0.0.0 ip daddr 255.255.255.255 udp dport 67 accept',
    'arp saddr ip 0.0.0.0 accept',
  ];
  const ipv6 = [
    'ip6 saddr :: icmpv6 type { nd-neighbor-solicit, nd-router-solicit } accept',
    'ip6 saddr :: icmpv6 type { mld-listener-report, mld2-listener-report } accept',
    ...matchAny('ip6 saddr !=', ipv6Cidr === null ? [] : [ipv6Cidr, LINK_LOCAL_CIDR], 'drop'),
    ...(ipv6Cidr === null
      ? []
      : [`${RANDOM_SOURCE} icmpv6 type nd-neighbor-advert ${matchRandomLinkLocal('@th', 64)} accept`]),
    ...matchAny(`icmpv6 type nd-neighbor-advert iifname . ${TARGET_INTERFACE_ID} !=`, ids, 'drop'),
    ...matchAny(`ether type ip6 iifname . ${SOURCE_INTERFACE_ID}`, ids, 'accept'),
    ...(ipv6Cidr === null ? [] : RANDOM_SOURCE_RULES),
  ];
  // These rules come last, so only the packets that a router forwards have to pass them one by one.
  const routed = managed.flatMap((port) => {
    const ranges = (port.routedRanges ?? []).map(({ first, last }) => formatRange(first, last));
    return ['ip saddr', 'arp saddr ip'].flatMap((key) =>
      matchAny(`iifname ${quoteTap(port)} ${key}`, ranges, 'accept'),
    );
  });
  return [
    {
      name: 'check_addresses',
      rules: [
        ...anyProtocol,
        ...matchAny('iifname', unmanaged.map(quoteTap), 'accept'),
        ...ipv4,
        ...ipv6,
        ...routed,
        'drop',
      ],
    },
    { name: 'anti_spoofing', rules: [...matchAny('iifname . ether saddr', macs, 'goto check_addresses'), 'drop'] },
  ];
};
