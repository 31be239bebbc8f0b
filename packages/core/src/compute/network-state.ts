/**
 * The desired state of a node's networks. Replicas compute it from the resources and send it to the node's agent. The
 * agent adds the NICs of its running VMs and passes the result to the node's network service, which configures the
 * kernel, dnsmasq and HAProxy. Every value ends up in a configuration file, so every field has a strict format.
 */

import { z } from 'zod';
import { ProjectNameSchema } from '../resources/names';
import { ForwardSchema, FullNameSchema, MtuSchema, SearchDomainSchema, VmIdSchema } from './vm';

/** 1500 bytes, minus 80 for WireGuard over IPv6 and 50 for VXLAN. */
export const OVERLAY_MTU = 1_370;

const PortSchema = z.number().int().min(1).max(65_535);
const MacSchema = z.string().regex(/^[0-9a-f]{2}(:[0-9a-f]{2}){5}$/);
const CidrSchema = z.union([z.cidrv4(), z.cidrv6()]);
const AddressSchema = z.union([z.ipv4(), z.ipv6()]);
const IdSchema = z.string().regex(/^[\w.-]{1,128}$/);

/** A node's number in the cluster. The node's tunnel address and proxy addresses are derived from it. */
export const NodeIndexSchema = z.number().int().min(1).max(1_022);
/** The VXLAN network identifier, which is unique in the cluster. The network service identifies networks by it. */
export const VniSchema = z.number().int().min(1).max(0xff_ffff);

/** Another node. `endpoint` is the address of its WireGuard socket. */
export const PeerSchema = z.object({
  name: IdSchema,
  index: NodeIndexSchema,
  publicKey: z.base64().length(44),
  endpoint: z.object({ host: AddressSchema, port: PortSchema }),
});
export type Peer = z.infer<typeof PeerSchema>;

/** An allow rule whose label selector has been resolved to addresses. A rule without `peers` matches nothing. */
export const ResolvedRuleSchema = z.object({
  protocol: z.enum(['tcp', 'udp', 'icmp', 'any']),
  /** An empty list matches all ports. */
  ports: z.array(z.object({ first: PortSchema, last: PortSchema })),
  peers: z.array(CidrSchema),
});
export type ResolvedRule = z.infer<typeof ResolvedRuleSchema>;

/** A security group within one network. A direction is null if the group does not restrict it. */
export const ResolvedGroupSchema = z.object({
  id: IdSchema,
  inbound: z.array(ResolvedRuleSchema).nullable(),
  outbound: z.array(ResolvedRuleSchema).nullable(),
  /** The MAC addresses of the NICs that the group applies to. */
  members: z.array(MacSchema),
});
export type ResolvedGroup = z.infer<typeof ResolvedGroupSchema>;

/** The health check of a load balancer's backends. */
export const BackendCheckSchema = z.strictObject({
  httpPath: z
    .string()
    .regex(/^\/[\w./?=&~%:,+-]{0,255}$/, 'must be a URL path without spaces or quotes, such as /healthz')
    .optional()
    .describe('Path that must return HTTP status 2xx or 3xx. By default, the check only opens a TCP connection.'),
  intervalSeconds: z.number().int().min(1).max(300).default(2).describe('Time between two checks of a backend.'),
});

/** A load balancer whose label selector has been resolved to backends. */
export const ResolvedBalancerSchema = z.object({
  id: IdSchema,
  name: FullNameSchema,
  /** The address inside the network. Only the node `ownerIndex` serves it, so that a client VM can migrate. */
  address: z.ipv4(),
  port: PortSchema,
  ownerIndex: NodeIndexSchema.nullable(),
  backends: z.array(z.object({ vm: FullNameSchema, address: z.ipv4(), port: PortSchema })),
  /** Default: a TCP check. */
  healthCheck: BackendCheckSchema.optional(),
  /** The port on every node. An empty `allowedSources` admits all clients. */
  published: z
    .object({ port: PortSchema, allowedSources: z.array(CidrSchema), virtualIps: z.array(z.ipv4()).optional() })
    .nullable(),
});
export type ResolvedBalancer = z.infer<typeof ResolvedBalancerSchema>;

export const OverlaySchema = z.object({
  vni: VniSchema,
  name: IdSchema,
  project: ProjectNameSchema,
  /** The gateway and the name server have the first two addresses. See `getNatAddresses`. */
  cidr: z.cidrv4(),
  /** A unique local /64. A NIC's address is derived from its MAC address (EUI-64, RFC 4291). */
  ipv6Cidr: z.cidrv6(),
  mtu: MtuSchema,
  /** VMs and load balancers resolve as `NAME.DOMAIN`, and as `NAME`. */
  domain: SearchDomainSchema,
  /** The name servers for outside names. An empty list selects those of the host. */
  upstreamDns: z.array(z.ipv4()),
  searchDomains: z.array(SearchDomainSchema),
  /** The nodes that have this network, and therefore receive its broadcasts. */
  nodeIndexes: z.array(NodeIndexSchema),
  /** The NICs of all VMs in the network, on any node. */
  members: z.array(z.object({ vm: FullNameSchema, mac: MacSchema, address: z.ipv4() })),
  groups: z.array(ResolvedGroupSchema),
  balancers: z.array(ResolvedBalancerSchema),
});
export type Overlay = z.infer<typeof OverlaySchema>;

/** What a replica sends to one node. The node keeps the state with the highest revision of the current generation. */
export const ClusterNetworkStateSchema = z.object({
  clusterId: z.string(),
  generation: z.number().int(),
  revision: z.string().regex(/^\d+$/),
  nodeIndex: NodeIndexSchema,
  peers: z.array(PeerSchema),
  overlays: z.array(OverlaySchema),
  /** The security groups of filtered NICs on host bridges. */
  bridgeGroups: z.array(ResolvedGroupSchema),
});
export type ClusterNetworkState = z.infer<typeof ClusterNetworkStateSchema>;

/** A NIC of a VM that runs on this node or is migrating to it. */
export const LocalPortSchema = z.object({
  vmId: VmIdSchema,
  tap: z.string().regex(/^[\w.-]{1,15}$/),
  mac: MacSchema,
  address: z.ipv4().nullable(),
  /** Null for a filtered NIC on a host bridge, and for a removed NIC that the guest has not released yet. */
  vni: VniSchema.nullable(),
  /** The name of the overlay network. The agent uses it to keep `vni` current. */
  network: IdSchema.optional(),
  /** The filters of a NIC on a host bridge. */
  securityGroups: z.boolean().optional(),
  antiSpoofing: z.boolean().optional(),
  forwards: z.array(ForwardSchema),
});
export type LocalPort = z.infer<typeof LocalPortSchema>;
