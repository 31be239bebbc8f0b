/** Renders the configuration of a network's dnsmasq. All functions are pure. See "DHCP, IPv6 and DNS" in DESIGN.md. */

import { getNatAddresses, numberToIpv4, parseCidr } from '@quorate/core/networks/network';
import type { Member, Overlay } from '@quorate/core/networks/network-state';
import { getProxyCidr } from '@quorate/core/networks/overlay-addresses';
import { getLocalName } from '@quorate/core/resources/names';
import { cidrContains, getEui64Address } from '@quorate/core/text/ip-ranges';
import type { HostResolver } from './host-resolver';
import { DEVICES, GATEWAY_MAC, HOST_ADDRESS, RESOLVER_PORT } from './layout';

type NetworkInput = {
  readonly resolver: HostResolver;
  /** Returns name servers in the order in which they are queried. */
  readonly order: (servers: readonly string[]) => readonly string[];
  /** The members on this node. */
  readonly local: readonly Member[];
};

const LEASE_TIME = '12h';
/** Guests learn of new search domains and routes when they renew their leases. */
const RENEWAL_SECONDS = 600;
/** The name of a lease keeps resolving after its VM has been deleted, so it is in a domain that guests do not use. */
const LEASE_DOMAIN = 'leases.invalid';
/** Selects the DHCP options of a NIC without the default route. */
const SECONDARY_TAG = 'secondary';
/** dnsmasq cannot send a query to this address, and therefore immediately responds with REFUSED. */
const UNUSABLE_SERVER = '255.255.255.255';
/** The size limit of a DHCP option. dnsmasq omits a longer list of search domains completely. */
const MAX_OPTION_BYTES = 255;
const MAX_HOST_RECORDS = 1_000;

/** Returns the network's own name servers that dnsmasq forwards to. Without any, the host's resolver applies. */
export const listOutsideServers = ({ cidr, upstreamDns }: Overlay): string[] =>
  upstreamDns.filter((server) => !cidrContains(cidr, server));

/**
 * Without `strict-order`, dnsmasq prefers the fastest server, which may not know the names that the first one has. With
 * it, dnsmasq discards a SERVFAIL or REFUSED response of the last server, so the guest waits for its timeout.
 */
export const listOrderOptions = (servers: readonly string[]): string[] => (servers.length > 1 ? ['strict-order'] : []);

/** Returns a member's line in `dhcp-hostsfile`. */
export const formatDhcpHost = ({ vm, mac, address, isSecondary }: Member, ipv6Cidr: string): string =>
  [
    mac,
    ...(isSecondary ? [`set:${SECONDARY_TAG}`] : []),
    address,
    `[${getEui64Address(ipv6Cidr, mac)}]`,
    `${getLocalName(vm)}.${LEASE_DOMAIN}`,
  ].join(',');

/**
 * Returns the records that add the short names of the host's /etc/hosts to the network's domain, because
 * systemd-resolved in a guest never queries a name without a domain.
 *
 * @param ownRecords - The records of the VMs and load balancers, which end with the short name. They take precedence.
 */
export const listHostRecords = (
  overlay: Overlay,
  { hosts }: HostResolver,
  ownRecords: readonly Iterable<string>[],
): string[] => {
  const isShort = (name: string): boolean => !name.includes('.');
  const entries = hosts.filter(({ names }) => names.some(isShort)).slice(0, MAX_HOST_RECORDS);
  if (entries.length === 0 || listOutsideServers(overlay).length > 0) return [];
  const taken = new Set(ownRecords.flatMap((records) => [...records]).map((record) => record.split(' ').at(-1)));
  return entries.flatMap(({ address, names }) => {
    const free = names.filter((name) => !taken.has(name) && !name.endsWith(`.${overlay.domain}`));
    const qualified = free.filter(isShort).map((name) => `${name}.${overlay.domain}`);
    // The first name is the result of a reverse lookup.
    return qualified.length === 0 ? [] : [[address, ...free, ...qualified].join(' ')];
  });
};

const listSearchDomains = (overlay: Overlay, resolver: HostResolver): string[] => {
  const inherited = overlay.upstreamDns.length === 0 ? resolver.searchDomains : [];
  const domains = [...new Set([overlay.domain, ...overlay.searchDomains, ...inherited])];
  // Each encoded name is two bytes longer than its text.
  return domains.filter((_, index) => domains.slice(0, index + 1).join('..').length + 2 <= MAX_OPTION_BYTES);
};

/** Returns the options, and the lines of the files that do not list members, by the option that names the file. */
export const renderNetwork = (overlay: Overlay, { resolver, order, local }: NetworkInput) => {
  const { cidr, domain, upstreamDns } = overlay;
  const { gateway, dns } = getNatAddresses(cidr);
  const { base, top } = parseCidr(cidr);
  const prefix = overlay.ipv6Cidr.split('/')[0];
  // The gateway cannot reach a VM on another node, so guests query a name server inside the network directly.
  const inside = upstreamDns.filter((server) => server !== dns && cidrContains(cidr, server));
  const outside = listOutsideServers(overlay);
  const servers = outside.length > 0 ? order(outside) : [`${HOST_ADDRESS}#${RESOLVER_PORT}`];
  // NXDOMAIN would be final. After REFUSED, a guest queries its next server, which is that of its other network.
  const otherDomains = [...new Set(local.flatMap((member) => member.otherDomains ?? []))].sort();
  const proxyRoute = `option:classless-static-route,${getProxyCidr(overlay.vni)},${gateway}`;
  return {
    options: [
      `interface=${DEVICES.bridge}`,
      `local=/${domain}/`,
      ...listOrderOptions(servers),
      // The cache only absorbs bursts, because the host's answers change with its servers and its VPN connections.
      ...['cache-size=1000', 'max-cache-ttl=5', 'no-negcache'],
      ...['no-ping', 'quiet-dhcp', 'quiet-dhcp6', 'quiet-ra'],
      // Any node renews the lease of any known NIC, so no lease is stored or has to migrate.
      ...['leasefile-ro', 'dhcp-authoritative', 'dhcp-ignore=tag:!known', 'dhcp-lease-max=131072'],
      `dhcp-duid=0,${GATEWAY_MAC}`,
      ...['dhcp-ignore-names', 'dhcp-ignore-clid', 'dhcp-fqdn', `domain=${LEASE_DOMAIN}`],
      `dhcp-range=${numberToIpv4(base)},static,${numberToIpv4(~(top - base))},${LEASE_TIME}`,
      // SLAAC addresses are deprecated, so a guest that generates a random address prefers its address from DHCPv6.
      `dhcp-range=${prefix},static,64,${LEASE_TIME}`,
      `dhcp-range=${prefix},ra-only,64,deprecated`,
      'enable-ra',
      // A router lifetime of 0 gives guests no IPv6 default route, because there is no outbound IPv6.
      `ra-param=${DEVICES.bridge},mtu:off,600,0`,
      `dhcp-option-force=option:mtu,${overlay.mtu}`,
    ],
    files: {
      'servers-file': [...servers, ...otherDomains.map((other) => `/${other}/${UNUSABLE_SERVER}`)].map(
        (server) => `server=${server}`,
      ),
      'dhcp-optsfile': [
        `option:router,${gateway}`,
        // A client that uses these routes ignores the router option (RFC 3442).
        `${proxyRoute},0.0.0.0/0,${gateway}`,
        // An option without a value is not sent. Replies to proxies must use this NIC in any case.
        `tag:${SECONDARY_TAG},option:router`,
        `tag:${SECONDARY_TAG},${proxyRoute}`,
        `option:T1,${RENEWAL_SECONDS}`,
        `option:dns-server,${inside.length > 0 ? upstreamDns.join(',') : dns}`,
        `option:domain-name,${domain}`,
        `option:domain-search,${listSearchDomains(overlay, resolver).join(',')}`,
        'option6:dns-server',
      ],
    },
  };
};
