/** The calls that a replica makes to a node's agent about networks. */
import { z } from 'zod';
import { nodeCall } from './link';
import { ProtectionSchema, RuleSetSchema } from './network-rules';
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

/** The calls about a node's networks. */
export const networkCalls = {
  /** Each replica sends this when a link starts and after every change. Resolves when the node enforces the update. */
  filter: nodeCall('network.filter', FilterUpdateSchema, z.object({})),
  /** Returns the first of the TCP ports that the node can forward now. Nodes before 0.4.0 reject the call. */
  findFreePort: nodeCall(
    'network.find-free-port',
    z.object({ ports: z.array(ForwardSchema.shape.hostPort).max(64) }),
    z.object({ port: ForwardSchema.shape.hostPort.nullable() }),
  ),
  /** Lists the network bridges that currently exist on the host. */
  bridges: nodeCall(
    'network.bridges',
    z.object({}),
    z.object({
      bridges: z.array(z.string()),
      /** Absent on 0.3.2 nodes. */
      details: z.array(z.object({ name: z.string(), mtu: z.number(), isVlanAware: z.boolean() })).optional(),
    }),
  ),
};
