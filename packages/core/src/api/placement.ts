/** API schemas for explaining a VM's placement, planning a rebalance and simulating node failures. */
import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';

const NodeVerdictSchema = z.object({
  node: z.string(),
  /** `chosen` is the VM's current node, even if the scheduler would reject that node now. */
  verdict: z.enum(['chosen', 'suitable', 'rejected']),
  /** The position among the nodes that can run the VM, starting at 1. It is null if the node cannot run the VM. */
  rank: z.number().int().nullable(),
  /** Why the node cannot run the VM, or else what determines its rank. */
  reasons: z.array(z.string()),
});
export type NodeVerdict = z.infer<typeof NodeVerdictSchema>;
/** How the scheduler evaluates each node for a VM now. The current node comes first, and the others follow by rank. */
export const ExplainVmOutputSchema = z.object({
  name: z.string(),
  node: z.string(),
  nodes: z.array(NodeVerdictSchema),
});
export type ExplainVmOutput = z.infer<typeof ExplainVmOutputSchema>;

export const PlanRebalanceInputSchema = z.object({
  maxMigrations: z.number().int().min(1).max(200).default(20).describe('Maximum number of migrations in the plan.'),
  includeLocalDisks: z.boolean().default(false).describe('Also migrate VMs whose disks must be copied.'),
});
export type PlanRebalanceInput = z.output<typeof PlanRebalanceInputSchema>;

export const SimulateNodeFailureInputSchema = z.object({
  nodes: z.array(MemberNameSchema).max(64).default([]).describe('Names of the nodes to simulate as down.'),
  replicas: z
    .array(z.string().max(64))
    .max(32)
    .default([])
    .describe('Names of replicas whose hosts are down. A replica that is not a node is ignored.'),
  isQuorumLost: z
    .boolean()
    .default(false)
    .describe('Assume that the cluster also loses quorum, which stops all HA VMs.'),
});
export type SimulateNodeFailureInput = z.output<typeof SimulateNodeFailureInputSchema>;
