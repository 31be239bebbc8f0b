/** API schemas for VM networks, shared by the daemon, the CLI and the dashboard. */
import { z } from 'zod';
import { NetworkModeSchema, ProbeSchema } from '../compute/network-report';
import { NetworkRulesSchema, NO_RULES } from '../compute/network-rules';
import { ForwardSchema, FullNameSchema, MtuSchema, NetworkConfigSchema, VlanSchema } from '../compute/vm';
import { LABEL_FIELDS } from '../resources/metadata';

const TypeSchema = NetworkConfigSchema.shape.type;
const RangeSchema = z.strictObject({ first: z.ipv4(), last: z.ipv4() });

export const NetworkSchema = z.object({
  name: z.string(),
  ...LABEL_FIELDS,
  type: TypeSchema,
  /** The name of the Linux bridge on each host, or null for an overlay network. */
  bridge: z.string().nullable(),
  /** The subnet, or null if an external DHCP server assigns the addresses. */
  cidr: z.string().nullable(),
  /** Only overlay networks have `ipv6Cidr` and `domain`. VMs and load balancers resolve as `NAME.DOMAIN`. */
  ipv6Cidr: z.string().optional(),
  domain: z.string().optional(),
  gateway: z.string().nullable(),
  dns: z.array(z.string()),
  searchDomains: z.array(z.string()).optional(),
  /** Absent if the guests use the default of 1500 bytes. */
  mtu: z.number().int().optional(),
  /** The VLAN of all NICs in a bridge network. */
  vlan: z.number().int().optional(),
  /** The addresses that are assigned to VMs, or null if the whole subnet is used. */
  range: RangeSchema.nullable(),
  /**
   * Firewall rules in addition to the protected endpoints, which are blocked by default. Always empty for a bridge
   * network.
   */
  rules: NetworkRulesSchema.default(NO_RULES),
  /** True for the built-in network, which always exists and cannot be deleted. */
  isBuiltIn: z.boolean(),
  /**
   * The nodes that responded, and whether each has the bridge. Null for an overlay network, which is available on every
   * node.
   */
  nodes: z.array(z.object({ node: z.string(), hasBridge: z.boolean() })).nullable(),
  /** The attached VMs, with one entry for each NIC. */
  vms: z.array(
    z.object({
      name: z.string(),
      node: z.string(),
      mac: z.string(),
      address: z.string().nullable(),
      ipv6Address: z.string().optional(),
      dnsName: z.string().optional(),
      forwards: z.array(ForwardSchema),
    }),
  ),
  createdAt: z.string().nullable(),
  createdBy: z.string().nullable(),
});
export type Network = z.infer<typeof NetworkSchema>;

/** A network with the nodes that it spans and its load balancers. */
export const NetworkTopologySchema = z.object({
  network: NetworkSchema,
  /** The nodes that have a VM or a load balancer of the network, sorted by name. */
  nodes: z.array(
    z.object({
      name: z.string(),
      isAlive: z.boolean(),
      /** Null in a bridge network, and for a node that has not reported. */
      mode: NetworkModeSchema.nullable(),
      /** The node's WireGuard socket, as HOST:PORT. */
      endpoint: z.string().nullable(),
      /** The programs and kernel features that the node lacks. */
      missing: z.array(z.string()),
      /** Descriptions of the node's networking failures, for display. */
      problems: z.array(z.string()),
      /** The latest probes of up to 32 other nodes in this list, with failed probes first. */
      probes: z.array(ProbeSchema),
      /** The running VMs that join the overlay network when they restart. */
      vmsNeedingRestart: z.array(z.string()),
    }),
  ),
  loadBalancers: z.array(
    z.object({
      name: z.string(),
      dnsName: z.string(),
      address: z.string(),
      port: z.number(),
      publishedPort: z.number().nullable(),
      /** The node that serves `address`. */
      node: z.string().nullable(),
      /** The names of the backend VMs. */
      backends: z.array(z.string()),
    }),
  ),
});
export type NetworkTopology = z.infer<typeof NetworkTopologySchema>;

/** All networks: `default` first, then the others by name. */
export const ListNetworksOutputSchema = z.object({ networks: z.array(NetworkSchema) });
export type ListNetworksOutput = z.infer<typeof ListNetworksOutputSchema>;

export const NamedNetworkSchema = z.object({ name: FullNameSchema });

export const SetNetworkRulesInputSchema = NamedNetworkSchema.extend(NetworkRulesSchema.shape);
export type SetNetworkRulesInput = z.output<typeof SetNetworkRulesInputSchema>;

export const CreateNetworkInputSchema = NamedNetworkSchema.extend({
  type: TypeSchema.default('overlay').describe(
    'Network type. An `overlay` network is private and spans all nodes. With `bridge`, VMs are attached to an existing Linux bridge on the nodes.',
  ),
  bridge: z
    .string()
    .regex(/^[A-Za-z0-9][\w.-]{0,14}$/, 'must be an interface name of 1 to 15 letters, digits, "_", "." or "-"')
    .optional()
    .describe('Name of the Linux bridge on the nodes, for example br0. Only for bridge networks.'),
  cidr: z
    .cidrv4()
    .optional()
    .describe(
      "Subnet, for example 10.93.0.0/24. By default, an overlay network gets a free subnet, and VMs on a bridge network use that network's DHCP server.",
    ),
  gateway: z.ipv4().optional().describe('Default gateway. Only for bridge networks with `cidr`.'),
  dns: z
    .array(z.ipv4())
    .max(3)
    .default([])
    .describe(
      "DNS servers. An overlay network uses them for outside names instead of the host's resolver. A bridge network requires `cidr`.",
    ),
  searchDomains: NetworkConfigSchema.shape.searchDomains.describe('DNS search domains of the guests.'),
  mtu: MtuSchema.optional().describe(
    "MTU of the guests in bytes: 1280 to 1370 (the default) in an overlay network, or at most the bridge's MTU.",
  ),
  vlan: VlanSchema.optional().describe('VLAN of all NICs in the network. Requires a VLAN-aware bridge.'),
  range: RangeSchema.optional().describe(
    'Range of IP addresses to assign to VMs. Required for bridge networks with `cidr`, because other devices share the subnet.',
  ),
});
export type CreateNetworkInput = z.output<typeof CreateNetworkInputSchema>;
