/** API schemas for VM networks, shared by the daemon, the CLI and the dashboard. */
import { z } from 'zod';
import { NetworkRulesSchema, NO_RULES } from '../compute/network-rules';
import { ComputeNameSchema, ForwardSchema, MtuSchema, NetworkConfigSchema, VlanSchema } from '../compute/vm';
import { LABEL_FIELDS } from '../resources/metadata';

const TypeSchema = z.enum(['nat', 'bridge']);
const RangeSchema = z.strictObject({ first: z.ipv4(), last: z.ipv4() });

export const NetworkSchema = z.object({
  name: z.string(),
  ...LABEL_FIELDS,
  type: TypeSchema,
  /** The name of the Linux bridge on each host, or null for a NAT network. */
  bridge: z.string().nullable(),
  /** The subnet, or null if an external DHCP server assigns the addresses. */
  cidr: z.string().nullable(),
  gateway: z.string().nullable(),
  dns: z.array(z.string()),
  searchDomains: z.array(z.string()).optional(),
  /** Absent if the guests use the default of 1500 bytes. */
  mtu: z.number().optional(),
  /** The VLAN of all NICs in a bridge network. */
  vlan: z.number().optional(),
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
   * The nodes that responded, and whether each has the bridge. Null for a NAT network, which is available on every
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
      forwards: z.array(ForwardSchema),
    }),
  ),
  createdAt: z.string().nullable(),
  createdBy: z.string().nullable(),
});
export type Network = z.infer<typeof NetworkSchema>;

/** All networks: `default` first, then the others by name. */
export const ListNetworksOutputSchema = z.object({ networks: z.array(NetworkSchema) });
export type ListNetworksOutput = z.infer<typeof ListNetworksOutputSchema>;

export const NamedNetworkSchema = z.object({ name: ComputeNameSchema });

export const SetNetworkRulesInputSchema = NamedNetworkSchema.extend(NetworkRulesSchema.shape);
export type SetNetworkRulesInput = z.output<typeof SetNetworkRulesInputSchema>;

export const CreateNetworkInputSchema = NamedNetworkSchema.extend({
  type: TypeSchema.default('nat').describe(
    'Network type. With `nat`, VM traffic leaves through NAT on the node. With `bridge`, VMs are attached to an existing Linux bridge on the nodes.',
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
      "Subnet, for example 10.93.0.0/24. By default, a NAT network gets a free subnet, and VMs on a bridge network use that network's DHCP server.",
    ),
  gateway: z.ipv4().optional().describe('Default gateway. Only for bridge networks with `cidr`.'),
  dns: z
    .array(z.ipv4())
    .max(3)
    .default([])
    .describe(
      "DNS servers of the guests. Default: the node's resolver in a NAT network. A bridge network requires `cidr`.",
    ),
  searchDomains: NetworkConfigSchema.shape.searchDomains.describe('DNS search domains of the guests.'),
  mtu: MtuSchema.optional().describe("MTU of the guests in bytes: at most 1500 for NAT, or the bridge's MTU."),
  vlan: VlanSchema.optional().describe('VLAN of all NICs in the network. Requires a VLAN-aware bridge.'),
  range: RangeSchema.optional().describe(
    'Range of IP addresses to assign to VMs. Required for bridge networks with `cidr`, because other devices share the subnet.',
  ),
});
export type CreateNetworkInput = z.output<typeof CreateNetworkInputSchema>;
