/** API schemas for VM networks, shared by the daemon, the CLI and the dashboard. */

import * as z from 'zod';
import { NetworkModeSchema, ProbeSchema } from '../networks/network-report';
import { NetworkRulesSchema } from '../networks/network-rules';
import { advice, step } from '../steps/advice';
import { ForwardSchema } from '../vms/forward';
import { MtuSchema, NetworkConfigSchema, VlanSchema } from '../vms/vm';
import { defineKind, type ResourceOf } from './resources';
import { WarningsSchema } from './warnings';

const TypeSchema = NetworkConfigSchema.shape.type;
const RangeSchema = z.strictObject({ first: z.ipv4(), last: z.ipv4() });

const RulesSchema = z.strictObject({
  allow: NetworkRulesSchema.shape.allow.default([]),
  deny: NetworkRulesSchema.shape.deny.default([]),
});

const NetworkSpecSchema = z.strictObject({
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
    "MTU of the guests in bytes: 1280 to 1370 (the default) in an overlay network, or at most the bridge's MTU. A bridge network defaults to the smallest MTU that its bridge has on the nodes.",
  ),
  vlan: VlanSchema.optional().describe('VLAN of all NICs in the network. Requires a VLAN-aware bridge.'),
  range: RangeSchema.optional().describe(
    'Range of IP addresses to assign to VMs. Required for bridge networks with `cidr`, because other devices share the subnet.',
  ),
  rules: RulesSchema.optional().describe(
    'Outbound rules of an overlay network. If a manifest omits them, the current rules are kept.',
  ),
});
export type NetworkSpec = z.output<typeof NetworkSpecSchema>;

/** An omitted field keeps its value. */
const UpdateSpecSchema = z.strictObject({
  // Both lists are required, so that a request removes no rule by mistake.
  rules: NetworkRulesSchema.strict().optional(),
  dns: NetworkSpecSchema.shape.dns.unwrap().optional().describe('The complete new list of DNS servers.'),
  searchDomains: NetworkConfigSchema.shape.searchDomains.describe('The complete new list of DNS search domains.'),
  mtu: MtuSchema.nullable().optional().describe('MTU of the guests in bytes, or null for the default.'),
  gateway: z
    .ipv4()
    .nullable()
    .optional()
    .describe('Default gateway of a bridge network with `cidr`, or null for none.'),
  range: RangeSchema.nullable()
    .optional()
    .describe('Range of IP addresses to assign to new NICs, or null for the subnet.'),
});

export const networkKind = defineKind({
  kind: 'Network',
  plural: 'networks',
  noun: 'network',
  command: 'network',
  scope: 'project',
  restoreRejection: advice`has an address range that another network may now use; use ${step('create-network')} instead`,
  example: { name: 'office', spec: { cidr: '10.20.0.0/24', rules: { allow: ['api'], deny: ['192.168.0.0/16'] } } },
  spec: NetworkSpecSchema.prefault({}),
  updateSpec: UpdateSpecSchema,
  // `cidr` is absent if an external DHCP server assigns the addresses, and `rules` if the network has none.
  responseSpec: z.object({ ...NetworkSpecSchema.shape, rules: NetworkRulesSchema.optional() }),
  status: {
    /** The default gateway of the guests, which Quorate chooses in an overlay network. */
    gateway: z.string().nullable(),
    /** Only overlay networks have `ipv6Cidr` and `domain`. VMs and load balancers resolve as `NAME.DOMAIN`. */
    ipv6Cidr: z.string().optional(),
    domain: z.string().optional(),
    /** The DNS servers and the MTU of an overlay network, including the defaults that `spec` omits. */
    dns: z.array(z.string()).optional(),
    mtu: z.number().int().optional(),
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
  },
});
export type Network = ResourceOf<typeof networkKind>;
export type UpdateNetworkInput = z.output<typeof networkKind.updateSchema>;

/** A network with the nodes that it spans and its load balancers. */
export const NetworkTopologySchema = z.object({
  network: networkKind.resourceSchema,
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

/** The warnings that the creation of a network would return. */
export const NetworkCreationPlanSchema = z.object({ warnings: WarningsSchema.unwrap() });
