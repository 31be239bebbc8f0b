/** Nodes as the API, the command line and the page see them. A token for a new one is a join token of the kind `node`. */
import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { NodeInfoSchema } from '../compute/node';
import { SearchSchema } from './search';
import { VmTaskSchema } from './vms';

export const NodeSchema = NodeInfoSchema.extend({
  /** As it says now; null: it does not answer. The disk is that of its data directory. */
  freeDiskBytes: z.number().nullable(),
  freeMemoryBytes: z.number().nullable(),
  /** What the machines that are recorded on it have together, running or not. */
  used: z.object({ vms: z.number(), cpus: z.number(), memoryBytes: z.number() }),
  pools: z.array(z.string()),
  networks: z.array(z.string()),
});
export type Node = z.infer<typeof NodeSchema>;

export const ListNodesInputSchema = z.object({ search: SearchSchema });
export type ListNodesInput = z.output<typeof ListNodesInputSchema>;
/** All of them, by name. */
export const ListNodesOutputSchema = z.object({ nodes: z.array(NodeSchema) });
export type ListNodesOutput = z.infer<typeof ListNodesOutputSchema>;

export const NamedNodeSchema = z.object({ name: MemberNameSchema });
/** `tasks`: the jobs that move or stop its machines. */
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
/** `forgotten`: names of machines. */
export const RemoveNodeOutputSchema = z.object({ name: z.string(), forgotten: z.array(z.string()) });
export type RemoveNodeOutput = z.infer<typeof RemoveNodeOutputSchema>;
