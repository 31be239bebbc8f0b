/** The calls that a replica makes to a node's agent about networks. */
import * as z from 'zod';
import { agentRequest, nodeCall } from '../nodes/link';
import { ForwardSchema } from '../vms/forward';
import { VmIdSchema } from '../vms/vm';
import { BalancerReportSchema } from './load-balancer';
import { EnforcementProblemSchema, NetworkReportSchema } from './network-report';
import { ProtectionSchema } from './network-rules';
import { BUCKET_COUNT, NetworkIdSchema, StateUpdateSchema, StateVersionSchema } from './network-state';

/**
 * One replica's input for a node's packet filter. `members` lists all replicas, and the node discards the reports of
 * former members.
 */
export const FilterUpdateSchema = z.object({
  replica: z.string(),
  members: z.array(z.string()),
  protection: ProtectionSchema,
  version: StateVersionSchema.pick({ clusterId: true, generation: true, revision: true }),
});
export type FilterUpdate = z.infer<typeof FilterUpdateSchema>;

const StateResponseSchema = z.object({
  /** If this is false, nothing has changed, and the replica must start again with a null base. */
  isBaseKnown: z.boolean(),
  /** The indexes of the `buckets` that the node lacks. Absent if the update has no `buckets`. */
  missingBuckets: z.array(z.number().int()).max(BUCKET_COUNT).optional(),
  /**
   * True if the node enforces this state or a later one. Without a `problem`, false means that it is still applying.
   */
  isEnforced: z.boolean(),
  problem: EnforcementProblemSchema.nullable().default(null),
});
export type StateResponse = z.infer<typeof StateResponseSchema>;

export const networkCalls = {
  /**
   * Each replica sends this when a link starts and after every change. Resolves when the node has stored the update.
   */
  filter: nodeCall('network.filter', FilterUpdateSchema, z.object({})),
  /** Updates the state of one network. The response to the last page waits briefly until the node enforces it. */
  state: nodeCall('network.state', StateUpdateSchema, StateResponseSchema),
  /** Each replica calls this periodically and before a VM starts, so it must not wait for a VM or a probe. */
  report: nodeCall('network.report', z.object({}), NetworkReportSchema),
  /** Returns the first of the TCP ports that the node can forward now. */
  findFreePort: nodeCall(
    'network.find-free-port',
    z.object({ ports: z.array(ForwardSchema.shape.hostPort).max(64) }),
    z.object({ port: ForwardSchema.shape.hostPort.nullable() }),
  ),
  /** Listens briefly on a transfer port of one of the node's addresses, and sends `token` to every client. */
  serveToken: nodeCall(
    'network.serve-token',
    z.object({ address: z.ipv4(), token: z.string().regex(/^[0-9a-f]{32}$/) }),
    z.object({ port: z.number().int().min(1_024).max(65_535) }),
  ),
  /** Returns the state of the load balancers on the node. Only the owner of a load balancer lists its backends. */
  balancers: nodeCall(
    'network.balancers',
    z.object({}),
    z.object({ balancers: z.array(BalancerReportSchema).max(1_000) }),
  ),
  /** Says whether a guest has opened a TCP connection from an overlay network to the outside, which a migration resets. */
  outsideConnection: nodeCall(
    'network.outside-connection',
    z.object({ id: VmIdSchema }),
    z.object({ exists: z.boolean() }),
  ),
  /** Lists the network bridges that currently exist on the host. */
  bridges: nodeCall(
    'network.bridges',
    z.object({}),
    z.object({
      bridges: z.array(z.string()),
      details: z.array(z.object({ name: z.string(), mtu: z.number(), isVlanAware: z.boolean() })),
    }),
  ),
};

export const networkRequests = {
  /** Resolves after the replica has sent states of these networks that include every acknowledged change, or at once during a hold. */
  refresh: agentRequest('network.refresh', z.object({ networks: z.array(NetworkIdSchema).max(16) }), z.object({})),
};
