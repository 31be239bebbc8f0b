/** The requests that the agent sends to the node's network service over its Unix socket. */
import { Duplex } from 'node:stream';
import { ClusterHostSchema } from '@quorate/core/networks/host-list';
import { BalancerReportSchema } from '@quorate/core/networks/load-balancer';
import { NetworkReportSchema } from '@quorate/core/networks/network-report';
import { ProtectionSchema } from '@quorate/core/networks/network-rules';
import {
  LocalPortSchema,
  NetworkIdSchema,
  NodeIndexSchema,
  StateUpdateSchema,
  VniSchema,
} from '@quorate/core/networks/network-state';
import * as z from 'zod';

/**
 * What the service configures besides the states of the networks. It stores both, and restores them without the agent.
 */
export const NodeSettingsSchema = z.object({
  /** Null until a replica has sent the index, and after the node has left its cluster. Null removes all networks. */
  nodeIndex: NodeIndexSchema.nullable(),
  ports: z.array(LocalPortSchema),
  /** The endpoints of the control plane. DNS names are already resolved. See `compileFilter`. */
  protectedEndpoints: ProtectionSchema.shape.endpoints,
  /** The hosts to protect from guests. Absent while the agent or all replicas have version 0.6.0. */
  hosts: z.array(ClusterHostSchema).optional(),
  /** The start of the names of the node's TAP devices. */
  tapPrefix: z
    .string()
    .regex(/^\w{1,14}$/)
    .optional(),
  /** The host address on which port forwards and published ports listen. */
  forwardAddress: z.union([z.ipv4(), z.ipv6()]),
  /** The TCP ports that load balancers may publish, such as `80,1024-2000`. Default: all ports. */
  publishablePorts: z.string().optional(),
  /** The UDP port of this node's WireGuard socket. */
  listenPort: z.number().int().min(1).max(65_535),
});
export type NodeSettings = z.infer<typeof NodeSettingsSchema>;

/** The name of the service's socket in its run directory. */
export const SOCKET_NAME = 'service.sock';

/** A part of the desired state that could not be applied. The service keeps retrying it. */
const FailureSchema = z.object({
  message: z.string(),
  /** The TAP devices that may be disconnected, or whose rules are not enforced, because of the failure. */
  taps: z.array(z.string()).default([]),
  /** The host port of a port forward or a load balancer that could not be opened. */
  hostPort: z.number().int().optional(),
  /** True if the network's filters or the allowed sources of its load balancers could not be loaded. */
  affectsRules: z.boolean().optional(),
});
export type Failure = z.infer<typeof FailureSchema>;

/** The result of the last pass over a network. `digest` identifies the state whose rules are enforced, if any. */
const NetworkStatusSchema = z.object({
  network: NetworkIdSchema,
  digest: z.string().nullable(),
  failures: z.array(FailureSchema),
});
export type NetworkStatus = z.infer<typeof NetworkStatusSchema>;

const StatusSchema = NetworkReportSchema.pick({
  mode: true,
  missing: true,
  probes: true,
  outboundBlocker: true,
  hostRoutes: true,
}).extend({
  publicKey: z.string(),
  /** True if the kernel tracks bridged connections, which security groups require. */
  canFilter: z.boolean(),
  /** False for a service of version 0.6.0, which ignores `isIsolated` and `hosts`. */
  canIsolate: z.boolean().default(false),
  /** The failures of the parts that all networks share. */
  failures: z.array(FailureSchema),
  networks: z.array(NetworkStatusSchema),
});
export type ServiceStatus = z.infer<typeof StatusSchema>;

/** The traffic of a NIC, as its guest sees it. */
const CountersSchema = z.object({ receivedBytes: z.number(), sentBytes: z.number() });
export type Counters = z.infer<typeof CountersSchema>;
const GuestSchema = z.object({ vni: VniSchema, mac: LocalPortSchema.shape.mac });

export const CALLS = {
  /** Stores the settings, and starts applying them to the networks that they affect. */
  configure: { input: NodeSettingsSchema, output: z.null() },
  /**
   * Stores a change of one network. The response to the last page has a status, and waits until the change is applied.
   */
  update: {
    input: StateUpdateSchema,
    output: z.object({ isBaseKnown: z.boolean(), status: NetworkStatusSchema.nullable() }),
  },
  /**
   * Responds when the stored state and the ports of one network are applied. `PEERS_ID` stands for the shared parts.
   */
  apply: { input: z.object({ network: NetworkIdSchema }), output: NetworkStatusSchema },
  /** Repairs drift in all networks and probes other nodes now. The service also does both periodically. */
  check: { input: z.null(), output: StatusSchema },
  status: { input: z.null(), output: StatusSchema },
  /** Returns the errors of the load balancers on this node, and the backend health of those that it owns. */
  balancers: { input: z.null(), output: z.array(BalancerReportSchema) },
  /** Returns the counters of the TAP devices in overlay networks, by device name. */
  counters: { input: z.null(), output: z.record(z.string(), CountersSchema) },
  /** Returns the tracked connections of a NIC inside its network, for `importConnections` on a migration's target. */
  exportConnections: { input: GuestSchema, output: z.string() },
  importConnections: { input: GuestSchema.extend({ connections: z.string() }), output: z.null() },
  /** Returns true if a NIC has opened a TCP connection to the outside, which a migration would reset. */
  hasOutsideConnection: { input: GuestSchema, output: z.boolean() },
  /** Connects to a guest's TCP port from the proxy address. An error has the system's error code in `data.reason`. */
  dial: {
    input: z.object({ vni: VniSchema, address: z.ipv4(), port: z.number().int().min(1).max(65_535) }),
    output: z.instanceof(Duplex),
  },
} as const;
export type CallName = keyof typeof CALLS;
export type CallInput<Name extends CallName> = z.output<(typeof CALLS)[Name]['input']>;
export type CallOutput<Name extends CallName> = z.output<(typeof CALLS)[Name]['output']>;
