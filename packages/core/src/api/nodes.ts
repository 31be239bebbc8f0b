/**
 * API schemas for nodes, shared by the daemon, the CLI and the dashboard. New nodes join with a join token of the kind
 * `node` (see `join-tokens.ts`).
 */
import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { NetworkModeSchema } from '../compute/network-report';
import { NodeInfoSchema } from '../compute/node';
import { SelectorSchema } from './resources';
import { SearchSchema } from './search';
import { VmTaskSchema } from './vms';

export const NodeSchema = NodeInfoSchema.extend({
  /**
   * The free space on the disk of the node's data directory. This and `freeMemoryBytes` are cached for 10 seconds, and
   * are null if the node does not respond.
   */
  freeDiskBytes: z.number().nullable(),
  freeMemoryBytes: z.number().nullable(),
  /** The total resources of the VMs assigned to the node, whether or not they are running. */
  used: z.object({ vms: z.number(), cpus: z.number(), memoryBytes: z.number() }),
  pools: z.array(z.string()),
  networks: z.array(z.string()),
  /** How the node connects VMs to overlay networks, what it lacks and what fails. Absent if it has not reported. */
  network: z
    .object({ mode: NetworkModeSchema, missing: z.array(z.string()), problems: z.array(z.string()) })
    .optional(),
});
export type Node = z.infer<typeof NodeSchema>;

export const ListNodesInputSchema = z.object({ search: SearchSchema, selector: SelectorSchema });
export type ListNodesInput = z.output<typeof ListNodesInputSchema>;
/** All nodes, sorted by name. */
export const ListNodesOutputSchema = z.object({ nodes: z.array(NodeSchema) });
export type ListNodesOutput = z.infer<typeof ListNodesOutputSchema>;

export const NamedNodeSchema = z.object({ name: MemberNameSchema });
/** `tasks` lists the jobs that migrate or stop the node's VMs. */
export const DrainNodeOutputSchema = z.object({ node: NodeSchema, tasks: z.array(VmTaskSchema) });
export type DrainNodeOutput = z.infer<typeof DrainNodeOutputSchema>;

export const RemoveNodeInputSchema = NamedNodeSchema.extend({
  force: z
    .boolean()
    .default(false)
    .describe(
      'Delete the node even if it has VMs or VM backups. The VMs are removed from the cluster and the backups become inaccessible. No files are deleted.',
    ),
  confirm: z.string().max(64).optional().describe('The node name, as confirmation. Required with `force`.'),
});
export type RemoveNodeInput = z.output<typeof RemoveNodeInputSchema>;
/** `forgotten` lists the names of the VMs that were removed from the cluster with the node. */
export const RemoveNodeOutputSchema = z.object({ name: z.string(), forgotten: z.array(z.string()) });
export type RemoveNodeOutput = z.infer<typeof RemoveNodeOutputSchema>;
