/**
 * Defines which destinations the guests of an overlay network may reach. Replicas send the cluster's protected endpoints and
 * the administrator's rules to each node, whose network service compiles them into a filter.
 */

import * as z from 'zod';
import { DEFAULT_PROJECT } from '../resources/metadata';
import { cidrContains, toHostCidr } from '../text/ip-ranges';
import { CLOUD_METADATA_ADDRESSES } from './cloud-metadata';
import { ALL_ADDRESSES, type ClusterHost, ClusterHostSchema } from './host-list';
import { ipv4ToNumber, numberToIpv4, parseCidr } from './network';
import { PROXY_CIDR } from './overlay-addresses';

/** Names that an allow list may use for endpoints whose addresses follow the cluster. */
const NAMED_SERVICES: readonly string[] = ['api', 'object-store'];
const MAX_RULES = 64;
/** A rule for a larger block than a /24 is not about the hosts that happen to be in that block. */
const MAX_HOST_RULE_ADDRESSES = 256;
const DNS_PORT = 53;
const ALL_PORTS = { firstPort: 0, lastPort: 65_535 };
const DESTINATION = /^([\d.]+)(?:\/(\d{1,2}))?(?::(\d{1,5})(?:-(\d{1,5}))?)?$/;
const FORMAT_MESSAGE =
  'a destination must be an IPv4 address or CIDR block with optional ports, such as 10.0.0.5, 10.0.0.0/24:443 or 10.0.0.5:8000-8099';

/** The destinations that no rule can allow: loopback, link-local, multicast, cloud metadata and Quorate's own ranges. */
export const BLOCKED_RANGES: readonly string[] = [
  '0.0.0.0/8',
  '127.0.0.0/8',
  '169.254.0.0/16',
  '224.0.0.0/3',
  PROXY_CIDR,
  ...CLOUD_METADATA_ADDRESSES.map(toHostCidr),
];

/** IPv4 addresses as numbers. Both ends are included. */
export type AddressRange = { readonly first: number; readonly last: number };
/** `firstPort` is 0 if the destination names no port. It then also matches protocols without ports, such as ICMP. */
type Destination = AddressRange & { readonly firstPort: number; readonly lastPort: number };
/** `opensHosts` is true for an allow rule that is specific enough to apply to the cluster's hosts. */
export type FilterRule = Destination & { readonly isAllowed: boolean; readonly opensHosts: boolean };
/** Ports that guests may reach on some addresses of the hosts. */
export type HostOpening = {
  readonly protocol: 'tcp' | 'udp';
  readonly ports: readonly number[];
  readonly ranges: readonly AddressRange[];
};

/** What a node enforces. The rules of a network are sorted so that the first match decides. */
export type GuestFilter = {
  readonly blocked: readonly {
    readonly service: string;
    readonly reportedBy?: Endpoints['reportedBy'];
    readonly ports: readonly number[];
    readonly ranges: readonly AddressRange[];
  }[];
  readonly hosts: readonly { readonly name: string | undefined; readonly ranges: readonly AddressRange[] }[];
  /** `openings` has the forwarded and published ports, and the network's name servers. */
  readonly networks: readonly {
    readonly network: string;
    readonly rules: readonly FilterRule[];
    readonly openings: readonly HostOpening[];
  }[];
};

/** Parses `ADDRESS[/PREFIX][:PORT[-PORT]]`. Returns null for any other text, and for an address with host bits set. */
const parseDestination = (text: string): Destination | null => {
  const [, address = '', prefix = '32', firstPort, lastPort = firstPort] = DESTINATION.exec(text) ?? [];
  if (!z.ipv4().safeParse(address).success || Number(prefix) > 32) return null;
  const { base, top } = parseCidr(`${address}/${prefix}`);
  if (numberToIpv4(base) !== address) return null;
  if (firstPort === undefined) return { first: base, last: top, ...ALL_PORTS };
  const ports = { firstPort: Number(firstPort), lastPort: Number(lastPort) };
  return ports.firstPort >= 1 && ports.firstPort <= ports.lastPort && ports.lastPort <= ALL_PORTS.lastPort
    ? { first: base, last: top, ...ports }
    : null;
};

/** Expands PORT or FIRST-LAST. Any other text has no ports. */
export const listPorts = (range: string): number[] => {
  const { firstPort = 1, lastPort = 0 } = parseDestination(`0.0.0.0:${range}`) ?? {};
  return Array.from({ length: lastPort - firstPort + 1 }, (_, offset) => firstPort + offset);
};

const isDestination = (text: string): boolean => parseDestination(text) !== null;

/** The allow and deny rules of one overlay network. */
export const NetworkRulesSchema = z.object({
  allow: z
    .array(
      z
        .string()
        .refine(
          (text) => NAMED_SERVICES.includes(text) || isDestination(text),
          `${FORMAT_MESSAGE}, or one of "api" and "object-store"`,
        ),
    )
    .max(MAX_RULES)
    .describe(
      'Destinations that VMs are allowed to reach: "api", "object-store" or ADDRESS[/PREFIX][:PORT[-PORT]]. A protected port is allowed only if a rule lists it explicitly. A host of the cluster is allowed only by a rule for its address, or for ports in a block of up to 256 addresses.',
    ),
  deny: z
    .array(z.string().refine(isDestination, FORMAT_MESSAGE))
    .max(MAX_RULES)
    .describe(
      'Destinations that VMs are not allowed to reach: ADDRESS[/PREFIX][:PORT[-PORT]]. If allow and deny rules overlap, the most specific rule applies.',
    ),
});
export type NetworkRules = z.infer<typeof NetworkRulesSchema>;
export const NO_RULES: NetworkRules = { allow: [], deny: [] };

/**
 * The endpoints of a service: each of the ports on each of the hosts. A host is an IPv4 address, an IPv4 network or a
 * DNS name.
 */
const EndpointsSchema = z.object({ service: z.string(), hosts: z.array(z.string()), ports: z.array(z.number().int()) });
/** `reportedBy` names the nodes from which the endpoints are known. Replicas do not send it to the nodes. */
export type Endpoints = z.infer<typeof EndpointsSchema> & { readonly reportedBy?: readonly string[] | undefined };

/**
 * The endpoints that one replica wants to block for guests. Replicas can differ in addresses, ports and object store,
 * so a node combines their reports.
 */
export const ProtectionSchema = z.object({
  /** The ports that the replica listens on. A node also blocks them on its own addresses. */
  ports: z.array(z.number().int()),
  endpoints: z.array(EndpointsSchema),
  /** A replica of version 0.6.0 omits this. */
  hosts: z.array(ClusterHostSchema).optional(),
});
export type Protection = z.infer<typeof ProtectionSchema>;

const toRanges = (texts: readonly string[]): AddressRange[] =>
  [...new Set(texts)].flatMap((text) => parseDestination(text) ?? []).map(({ first, last }) => ({ first, last }));

const contains = ({ first, last }: AddressRange, address: number): boolean => first <= address && address <= last;

const RESERVED = BLOCKED_RANGES.map((cidr) => parseCidr(cidr));
const isReserved = (address: number): boolean => RESERVED.some(({ base, top }) => base <= address && address <= top);

/** Returns true for an IPv4 address that guests can never reach. */
export const isReservedAddress = (address: string): boolean => isReserved(ipv4ToNumber(address));

/** Returns the IPv4 addresses of a host, without those in the reserved ranges. */
export const listHostRanges = ({ addresses }: Pick<ClusterHost, 'addresses'>): AddressRange[] =>
  toRanges(addresses).filter(({ first }) => !isReserved(first));

/** Hosts with the same open ports share an entry, because each entry becomes a rule in every network. */
const listOpenings = (hosts: readonly ClusterHost[]): HostOpening[] => {
  const openings = hosts.flatMap(({ addresses, openPorts }) => {
    if (openPorts === undefined) return [];
    const own = listHostRanges({ addresses });
    const listening = toRanges([openPorts.address]).filter(({ first }) => own.some((range) => contains(range, first)));
    const ranges = openPorts.address === ALL_ADDRESSES ? own : listening;
    return (['tcp', 'udp'] as const).map((protocol) => ({ protocol, ports: openPorts[protocol], ranges }));
  });
  const merged = new Map<string, HostOpening>();
  for (const opening of openings.filter(({ ports }) => ports.length > 0)) {
    const key = `${opening.protocol} ${opening.ports}`;
    merged.set(key, { ...opening, ranges: [...(merged.get(key)?.ranges ?? []), ...opening.ranges] });
  }
  return [...merged.values()];
};

const namesHosts = ({ first, last, firstPort }: Destination): boolean =>
  first === last || (firstPort > 0 && last - first < MAX_HOST_RULE_ADDRESSES);

/**
 * Builds a node's filter.
 *
 * @param endpoints - DNS names must already be resolved; they are skipped here.
 * @param networks - `dns` has the name servers that an administrator has set for the network.
 */
export const compileFilter = (
  endpoints: readonly Endpoints[],
  networks: readonly (NetworkRules & { readonly network: string; readonly dns?: readonly string[] | undefined })[],
  clusterHosts: readonly ClusterHost[] = [],
): GuestFilter => {
  const blocked = endpoints.map(({ hosts, ...entry }) => ({ ...entry, ranges: toRanges(hosts) }));
  const openings = listOpenings(clusterHosts);
  const openNameServers = (servers: readonly string[]): HostOpening[] =>
    (['tcp', 'udp'] as const).map((protocol) => ({ protocol, ports: [DNS_PORT], ranges: toRanges(servers) }));
  const resolveDestinations = (text: string): Destination[] => {
    const destination = parseDestination(text);
    if (destination !== null) return [destination];
    const named = blocked.filter(({ service }) => service === text);
    return named.flatMap(({ ports, ranges }) =>
      ranges.flatMap((range) => ports.map((port) => ({ ...range, firstPort: port, lastPort: port }))),
    );
  };
  const toRules = (texts: readonly string[], isAllowed: boolean) =>
    texts.flatMap((text) =>
      resolveDestinations(text).map((destination) => ({
        ...destination,
        isAllowed,
        opensHosts: isAllowed && (NAMED_SERVICES.includes(text) || namesHosts(destination)),
      })),
    );
  return {
    blocked,
    hosts: clusterHosts.map((host) => ({ name: host.name, ranges: listHostRanges(host) })),
    networks: networks.map(({ network, allow, deny, dns = [] }) => ({
      network,
      openings: [...openings, ...openNameServers(dns)],
      rules: [...toRules(deny, false), ...toRules(allow, true)].sort(bySpecificity),
    })),
  };
};

/** Fewer addresses first, then fewer ports. The sort is stable, so a deny rule stays before an equal allow rule. */
const bySpecificity = (a: Destination, b: Destination): number =>
  a.last - a.first - (b.last - b.first) || a.lastPort - a.firstPort - (b.lastPort - b.firstPort);

const formatRule = ({ isAllowed, first, last, firstPort, lastPort }: FilterRule): string => {
  const prefix = first === last ? '' : `/${32 - Math.log2(last - first + 1)}`;
  const ports = firstPort === 0 ? '' : `:${[...new Set([firstPort, lastPort])].join('-')}`;
  return `${isAllowed ? 'allow' : 'deny'} ${numberToIpv4(first)}${prefix}${ports}`;
};

/** Converts NFS servers, each as ADDRESS:PORT. Any other text, such as a block or a range of ports, is skipped. */
export const toNfsEndpoints = (servers: readonly string[]): Endpoints[] =>
  servers.flatMap((server) => {
    const [, host, port] = /^([\d.]+):(\d+)$/.exec(server) ?? [];
    return host !== undefined && isDestination(server) ? { service: 'nfs', hosts: [host], ports: [Number(port)] } : [];
  });

const NFS_SERVERS = { service: 'nfs', ports: [2_049], ranges: [{ first: 0, last: 2 ** 32 - 1 }] };

/**
 * Returns the destinations that are protected from a project's guests. NAT gives a guest its node's address, which the
 * NFS server of a shared pool trusts, so a guest could read the disks of all projects. Guests of the default project
 * can reach the NFS servers that no node has mounted.
 */
export const listProtected = (blocked: GuestFilter['blocked'], project: string): GuestFilter['blocked'] =>
  project === DEFAULT_PROJECT ? blocked : [...blocked, NFS_SERVERS];

/** Returns a sentence, with a leading space, that names the nodes that report a protected address. It can be empty. */
export const describeReporters = (blocked: GuestFilter['blocked'], address: string): string => {
  const number = ipv4ToNumber(address);
  const matching = blocked.filter(({ ranges }) => ranges.some((range) => contains(range, number)));
  const nodes = [...new Set(matching.flatMap(({ reportedBy = [] }) => reportedBy))];
  return nodes.length === 0
    ? ''
    : ` The address is reported by host${nodes.length > 1 ? 's' : ''} ${nodes.join(', ')}.`;
};

/** `network` is the guest's network, and `project` is the project of that network. */
type Connection = {
  readonly network: string;
  readonly project: string;
  readonly address: string;
  readonly port: number;
  /** Default: TCP. */
  readonly protocol?: string;
};

/**
 * Predicts whether a guest can open a connection to an IPv4 address outside its network. `port` is 0 for ICMP.
 *
 * @returns The verdict, its reason as a sentence, and the rule that decides, or null if a default decides.
 */
export const checkDestination = (
  { blocked, hosts, networks }: GuestFilter,
  { network, project, address, port, protocol = 'tcp' }: Connection,
): { readonly isAllowed: boolean; readonly message: string; readonly rule: string | null } => {
  const deny = (message: string) => ({ isAllowed: false, message, rule: null });
  const range = BLOCKED_RANGES.find((cidr) => cidrContains(cidr, address));
  if (range !== undefined) return deny(`Guests can never reach the reserved range ${range}.`);
  const number = ipv4ToNumber(address);
  const hasAddress = (range: AddressRange): boolean => contains(range, number);
  const { rules = [], openings = [] } = networks.find((entry) => entry.network === network) ?? {};
  const matching = rules.filter((rule) => hasAddress(rule) && rule.firstPort <= port && port <= rule.lastPort);
  const protections = listProtected(blocked, project).filter(
    ({ ports, ranges }) => ports.includes(port) && ranges.some(hasAddress),
  );
  if (protections.length > 0 && !matching.some((rule) => rule.isAllowed && rule.firstPort > 0))
    return deny(
      `This port of the control plane, the object store, Ceph or NFS is protected.${describeReporters(protections, address)} Only a rule of network ${network} that allows this port opens it.`,
    );
  const owners = hosts.filter(({ ranges }) => ranges.some(hasAddress));
  const isOpen = openings.some(
    (entry) => entry.protocol === protocol && entry.ports.includes(port) && entry.ranges.some(hasAddress),
  );
  if (owners.length > 0 && !isOpen && !matching.some(({ opensHosts }) => opensHosts)) {
    const name = owners.find((host) => host.name !== undefined)?.name;
    return deny(
      `The address belongs to ${name === undefined ? 'the control plane' : `host ${name}`}. Guests reach the hosts only with a rule of network ${network} such as "allow ${address}${port === 0 ? '' : `:${port}`}".`,
    );
  }
  if (matching[0] === undefined)
    return { isAllowed: true, message: `No rule of network ${network} denies this destination.`, rule: null };
  const rule = formatRule(matching[0]);
  return { isAllowed: matching[0].isAllowed, message: `Network ${network} has the rule "${rule}".`, rule };
};

/** Returns true if the filter protects an address as that of a node. */
export const isNodeAddress = ({ blocked }: GuestFilter, address: string): boolean => {
  const number = ipv4ToNumber(address);
  return blocked.some(
    ({ service, ranges }) => service === 'cluster' && ranges.some((range) => contains(range, number)),
  );
};
