/** The calls that a replica makes to a node's agent about networks. */
import { z } from 'zod';
import { agentRequest, nodeCall } from './link';
import { BalancerReportSchema } from './load-balancer';
import { NetworkReportSchema } from './network-report';
import { ProtectionSchema, RuleSetSchema } from './network-rules';
import { PatchSchema } from './state-patch';
import { ForwardSchema } from './vm';

/**
 * One replica's input for a node's packet filter. `members` lists all replicas, and the node discards the reports of
 * former members.
 */
const FilterUpdateSchema = z.object({
  replica: z.string(),
  members: z.array(z.string()),
  protection: ProtectionSchema,
  rules: RuleSetSchema,
});
export type FilterUpdate = z.infer<typeof FilterUpdateSchema>;

export const networkCalls = {
  /** Each replica sends this when a link starts and after every change. Resolves when the node enforces the update. */
  filter: nodeCall('network.filter', FilterUpdateSchema, z.object({})),
  /**
   * Updates the node's `ClusterNetworkState`. The patch applies to the state of `baseRevision` from the same replica, or
   * contains the whole state if `baseRevision` is null. If the node does not have the base, nothing changes.
   */
  state: nodeCall(
    'network.state',
    z.object({ replica: z.string(), baseRevision: z.string().nullable(), patch: PatchSchema }),
    z.object({ isBaseKnown: z.boolean() }),
  ),
  /** Each replica calls this periodically and before a VM starts, so it must not wait for a VM or a probe. */
  report: nodeCall('network.report', z.object({}), NetworkReportSchema),
  /** Returns the first of the TCP ports that the node can forward now. */
  findFreePort: nodeCall(
    'network.find-free-port',
    z.object({ ports: z.array(ForwardSchema.shape.hostPort).max(64) }),
    z.object({ port: ForwardSchema.shape.hostPort.nullable() }),
  ),
  /** Returns the state of the load balancers on the node. Only the owner of a load balancer lists its backends. */
  balancers: nodeCall(
    'network.balancers',
    z.object({}),
    z.object({ balancers: z.array(BalancerReportSchema).max(1_000) }),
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
  /** Resolves after the replica has sent the node a state that includes every acknowledged change. */
  refresh: agentRequest('network.refresh', z.object({}), z.object({})),
};
