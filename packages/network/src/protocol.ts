/** The requests that the agent sends to the node's network service over its Unix socket. */
import { Duplex } from 'node:stream';
import { BalancerReportSchema } from '@quorate/core/compute/load-balancer';
import { NetworkReportSchema } from '@quorate/core/compute/network-report';
import { RuleSetSchema } from '@quorate/core/compute/network-rules';
import { ClusterNetworkStateSchema, LocalPortSchema, VniSchema } from '@quorate/core/compute/network-state';
import { z } from 'zod';

/** Everything that the network service configures. The service stores it, and restores it without the agent. */
export const DesiredStateSchema = z.object({
  /** Null until a replica has sent the state, and after the node has left its cluster. */
  cluster: ClusterNetworkStateSchema.nullable(),
  ports: z.array(LocalPortSchema),
  /** The endpoints of the control plane. DNS names are already resolved. See `compileFilter`. */
  protectedEndpoints: z.array(
    z.object({ service: z.string(), hosts: z.array(z.string()), ports: z.array(z.number().int()) }),
  ),
  outboundRules: RuleSetSchema.shape.networks,
  /** The host address on which port forwards and published ports listen. */
  forwardAddress: z.union([z.ipv4(), z.ipv6()]),
  /** The TCP ports that load balancers may publish, such as `80,1024-2000`. Default: all ports. */
  publishablePorts: z.string().optional(),
  /** The UDP port of this node's WireGuard socket. */
  listenPort: z.number().int().min(1).max(65_535),
});
export type DesiredState = z.infer<typeof DesiredStateSchema>;

/** The name of the service's socket in its run directory. */
export const SOCKET_NAME = 'service.sock';

/** A part of the desired state that could not be applied. The service keeps retrying it. */
const FailureSchema = z.object({
  message: z.string(),
  /** The TAP devices that may be disconnected, or whose rules are not enforced, because of the failure. */
  taps: z.array(z.string()).default([]),
  /** The host port of a port forward or a load balancer that could not be opened. */
  hostPort: z.number().int().optional(),
});
export type Failure = z.infer<typeof FailureSchema>;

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
  failures: z.array(FailureSchema),
});
export type ServiceStatus = z.infer<typeof StatusSchema>;

/** The traffic of a NIC, as its guest sees it. */
const CountersSchema = z.object({ receivedBytes: z.number(), sentBytes: z.number() });
export type Counters = z.infer<typeof CountersSchema>;
const GuestSchema = z.object({ vni: VniSchema, mac: LocalPortSchema.shape.mac });
const ResultSchema = z.object({ failures: z.array(FailureSchema) });

export const CALLS = {
  /** Stores the state, and responds when the state is enforced. */
  apply: { input: DesiredStateSchema, output: ResultSchema },
  /** Repairs drift and probes other nodes now. The service also does both periodically. */
  check: { input: z.null(), output: StatusSchema },
  status: { input: z.null(), output: StatusSchema },
  /** Returns the errors of the load balancers on this node, and the backend health of those that it owns. */
  balancers: { input: z.null(), output: z.array(BalancerReportSchema) },
  /** Returns the counters of the TAP devices in overlay networks, by device name. */
  counters: { input: z.null(), output: z.record(z.string(), CountersSchema) },
  /** Returns the tracked connections of a NIC inside its network, for `importConnections` on a migration's target. */
  exportConnections: { input: GuestSchema, output: z.string() },
  importConnections: { input: GuestSchema.extend({ connections: z.string() }), output: z.null() },
  /** Connects to a guest's TCP port from the proxy address. An error has the system's error code in `data.reason`. */
  dial: {
    input: z.object({ vni: VniSchema, address: z.ipv4(), port: z.number().int().min(1).max(65_535) }),
    output: z.instanceof(Duplex),
  },
} as const;
export type CallName = keyof typeof CALLS;
export type CallInput<Name extends CallName> = z.output<(typeof CALLS)[Name]['input']>;
export type CallOutput<Name extends CallName> = z.output<(typeof CALLS)[Name]['output']>;
