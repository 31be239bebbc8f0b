/**
 * The network configuration that Quorate manages on one host. An interface that the configuration does not list belongs
 * to the administrator, and Quorate never changes it.
 */

import * as z from 'zod';
import { canonicalAddress } from '../../text/address';
import { cidrContains, isIpv6, isNetworkCidr } from '../../text/ip-ranges';
import { UnicastMacSchema } from '../../text/mac-address';

export const DEFAULT_MTU = 1500;
export const BOND_MODES = [
  'active-backup',
  '802.3ad',
  'balance-xor',
  'balance-tlb',
  'balance-alb',
  'balance-rr',
  'broadcast',
] as const;
export const BOND_HASH_POLICIES = ['layer2', 'layer2+3', 'layer3+4', 'encap2+3', 'encap3+4'] as const;
export const LACP_RATES = ['slow', 'fast'] as const;

/** Names become parts of file names and commands, so they contain no wildcard, slash or space. */
export const InterfaceNameSchema = z
  .string()
  .regex(/^[A-Za-z][\w.-]{0,14}$/, 'must be an interface name of 1 to 15 letters, digits, "_", "." or "-"');

/** Addresses are stored as the kernel prints them, so that they can be compared as text. */
const toCanonical = (text: string): string => text.replace(/^[^/]+/, (address) => canonicalAddress(address) ?? address);
const IpSchema = z.union([z.ipv4(), z.ipv6()], 'must be an IP address').overwrite(toCanonical);
const CidrSchema = z
  .union([z.cidrv4(), z.cidrv6()], 'must be an IP address with a prefix length, such as 10.0.0.5/24')
  .overwrite(toCanonical);
const DomainSchema = z
  .string()
  .regex(/^[A-Za-z0-9_]([\w.-]{0,251}[A-Za-z0-9])?$/, 'must be a host name or a domain name');
const VlanIdSchema = z.number().int().min(1).max(4094);
const VlanRangeSchema = z.string().refine((text) => {
  const [, first = 0, last = first] = /^([1-9]\d{0,3})(?:-([1-9]\d{0,3}))?$/.exec(text) ?? [];
  return Number(first) >= 2 && Number(first) <= Number(last) && Number(last) <= 4094;
}, 'must be a VLAN ID or a range from 2 to 4094, such as 20 or 100-199');

export const HostRouteSchema = z.strictObject({
  to: CidrSchema.refine(isNetworkCidr, 'must be a subnet, such as 10.1.0.0/16').describe(
    'Destination. The default route is 0.0.0.0/0 or ::/0.',
  ),
  via: IpSchema.optional().describe('Gateway. Without one, the destination is directly on the link.'),
  metric: z.uint32().optional().describe('Priority among routes to the same destination. The lowest is used.'),
});
export type HostRoute = z.output<typeof HostRouteSchema>;

const commonFields = {
  name: InterfaceNameSchema,
  mtu: z
    .number()
    .int()
    .min(1280)
    .max(9216)
    .optional()
    .describe('MTU in bytes. The default is 1500. A port has the MTU of its bridge or bond.'),
  macAddress: UnicastMacSchema.optional().describe(
    'The default is the permanent address of a NIC, or the address of the first port or of the parent.',
  ),
  addresses: z.array(CidrSchema).max(16).default([]).describe('Static addresses, such as 10.0.0.5/24.'),
  dhcp: z.boolean().default(false).describe('Requests an IPv4 address with DHCP.'),
  dhcpIaid: z
    .uint32()
    .optional()
    .describe('Keeps a lease that systemd-networkd obtained with this IAID. By default, the client ID is the MAC.'),
  ipv6Auto: z.boolean().default(false).describe('Configures IPv6 from router advertisements.'),
  routes: z.array(HostRouteSchema).max(32).default([]),
  dns: z.array(IpSchema).max(8).default([]).describe('DNS servers. They replace those from DHCP.'),
  searchDomains: z.array(DomainSchema).max(8).default([]),
  ntp: z
    .array(z.union([IpSchema, DomainSchema], 'must be a host name or an IP address'))
    .max(8)
    .default([])
    .describe('NTP servers. They replace those from DHCP.'),
};
const PortsSchema = z.array(InterfaceNameSchema).max(16);
const milliseconds = z.number().int().min(0).max(600_000).optional();

export const HostInterfaceSchema = z.discriminatedUnion('type', [
  z.strictObject({ type: z.literal('ethernet'), ...commonFields }),
  z.strictObject({
    type: z.literal('bond'),
    ...commonFields,
    ports: PortsSchema.min(1),
    mode: z.enum(BOND_MODES).default('active-backup'),
    hashPolicy: z.enum(BOND_HASH_POLICIES).default('layer2'),
    lacpRate: z.enum(LACP_RATES).optional().describe('How often the switch sends LACP packets. The default is slow.'),
    minLinks: z.number().int().min(0).max(16).optional().describe('Ports that an 802.3ad bond needs to have a link.'),
    primary: InterfaceNameSchema.optional().describe('The port that is active whenever it has a link.'),
    monitorIntervalMs: milliseconds.describe('Time between checks of the ports. The default is 100, and 0 is never.'),
    upDelayMs: milliseconds.describe('Time for which a port must have a link before it is used.'),
    downDelayMs: milliseconds.describe('Time after which a port without a link is no longer used.'),
    arpTargets: z
      .array(z.ipv4('must be an IPv4 address'))
      .max(16)
      .optional()
      .describe('Checks the ports with ARP requests to these addresses, instead of by their carrier.'),
  }),
  z.strictObject({ type: z.literal('vlan'), ...commonFields, parent: InterfaceNameSchema, vlanId: VlanIdSchema }),
  z.strictObject({
    type: z.literal('bridge'),
    ...commonFields,
    ports: PortsSchema.default([]),
    stp: z.boolean().default(false).describe('Runs the Spanning Tree Protocol. Required with several ports.'),
    vlans: z
      .array(VlanRangeSchema)
      .max(64)
      .default([])
      .describe('Tagged VLANs that the ports carry, such as 20 or 2-4094. With any, the bridge is VLAN-aware.'),
  }),
]);
export type HostInterface = z.output<typeof HostInterfaceSchema>;

export const HostNetworkConfigSchema = z.strictObject({ interfaces: z.array(HostInterfaceSchema).max(64) });
export type HostNetworkConfig = z.output<typeof HostNetworkConfigSchema>;

export const findInterface = ({ interfaces }: HostNetworkConfig, name: string): HostInterface | undefined =>
  interfaces.find((entry) => entry.name === name);

export const getPorts = (entry: HostInterface): readonly string[] => ('ports' in entry ? entry.ports : []);

/** Returns the names of the interfaces directly below this one: its ports, or the parent of a VLAN. */
export const getLowerNames = (entry: HostInterface): readonly string[] =>
  entry.type === 'vlan' ? [entry.parent] : getPorts(entry);

/** Returns the bridge or bond that has this port. */
export const findMaster = ({ interfaces }: HostNetworkConfig, name: string): HostInterface | undefined =>
  interfaces.find((entry) => getPorts(entry).includes(name));

/** Returns the MTU that an interface gets. The configuration must have no cycle. */
export const getEffectiveMtu = (config: HostNetworkConfig, entry: HostInterface): number => {
  const master = findMaster(config, entry.name);
  return master === undefined ? (entry.mtu ?? DEFAULT_MTU) : getEffectiveMtu(config, master);
};

export const isDefaultRoute = ({ to }: HostRoute): boolean => to.endsWith('/0');

export const listGateways = (routes: readonly HostRoute[]): string[] =>
  routes.filter(isDefaultRoute).flatMap(({ via }) => via ?? []);

export const isGatewayRoute = (route: HostRoute): boolean => isDefaultRoute(route) && route.via !== undefined;

/** Returns the default routes through these gateways. A route keeps the metric that it has in `current`. */
export const toGatewayRoutes = (gateways: readonly string[], current: readonly HostRoute[]): HostRoute[] =>
  [...new Set(gateways)].flatMap((via) => {
    const existing = current.filter((route) => isDefaultRoute(route) && route.via === via);
    const to = isIpv6(via) ? '::/0' : '0.0.0.0/0';
    return existing.length > 0 ? existing : [{ ...current.find((route) => route.to === to), to, via }];
  });

export const isInSubnets = ({ addresses }: HostInterface, address: string): boolean =>
  addresses.some((cidr) => cidrContains(cidr, address));

export const withoutPrefixLength = (cidr: string): string => cidr.replace(/\/\d+$/, '');

/**
 * Converts the configuration of one host for other hardware. Fixed MAC addresses and DHCP identities are dropped.
 *
 * @param nicNames - The new name of each NIC by its old name. A NIC without an entry keeps its name.
 */
export const mapNics = (config: HostNetworkConfig, nicNames: Readonly<Record<string, string>>): HostNetworkConfig => {
  const interfaces = config.interfaces.map(({ dhcpIaid: _iaid, macAddress: _mac, ...entry }) => entry);
  return renameNics({ interfaces }, new Map(Object.entries(nicNames)));
};

/** `names` has the new name of each NIC by its old name. */
export const renameNics = (config: HostNetworkConfig, names: ReadonlyMap<string, string>): HostNetworkConfig => {
  const rename = (name: string) =>
    findInterface(config, name)?.type === 'ethernet' ? (names.get(name) ?? name) : name;
  const interfaces = config.interfaces.map((entry): HostInterface => {
    if (entry.type === 'ethernet') return { ...entry, name: rename(entry.name) };
    if (entry.type === 'vlan') return { ...entry, parent: rename(entry.parent) };
    const primary = entry.type === 'bond' && entry.primary !== undefined ? { primary: rename(entry.primary) } : {};
    return { ...entry, ...primary, ports: entry.ports.map(rename) };
  });
  return { interfaces };
};
