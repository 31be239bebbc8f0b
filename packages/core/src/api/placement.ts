/** API schemas for explaining a VM's placement, planning a rebalance and simulating node failures. */
import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { BALANCING_MODES } from '../config/cluster-settings';
import { RebalancePlanSchema } from '../placement/placement-reports';
import { PlannedMigrationSchema } from '../vms/downtime';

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
  allowDowntime: z.boolean().optional().describe('Also plan migrations that restart or pause a VM.'),
});
export type PlanRebalanceInput = z.output<typeof PlanRebalanceInputSchema>;

export const PlanRebalanceOutputSchema = RebalancePlanSchema.extend({
  /** `reason` says why a VM is migrated, and `methodReason` why its migration is not simply live. */
  migrations: z.array(
    RebalancePlanSchema.shape.migrations.element.extend({
      method: PlannedMigrationSchema.shape.method,
      methodReason: z.string().nullable(),
    }),
  ),
  /** The migrations that were left out, because they would cause downtime or would fail. */
  skipped: z.array(PlannedMigrationSchema),
  balancing: z.object({
    mode: z.enum(BALANCING_MODES).describe('The setting `vms.balancing`.'),
    obstacle: z.string().nullable().describe('Why automatic balancing is waiting, or null.'),
  }),
});
export type PlanRebalanceOutput = z.infer<typeof PlanRebalanceOutputSchema>;
export type BalancingMode = PlanRebalanceOutput['balancing']['mode'];

const BALANCING_TEXTS = {
  automatic: 'Quorate balances HA VMs automatically once an imbalance has lasted five minutes.',
  suggest: 'Quorate suggests migrations, but does not start them.',
  off: 'Automatic balancing is off.',
} as const satisfies Record<BalancingMode, string>;

export const describeBalancing = ({ mode, obstacle }: PlanRebalanceOutput['balancing']): string =>
  `${BALANCING_TEXTS[mode]}${obstacle === null ? '' : ` It is waiting, because ${obstacle}.`}`;

export const SimulateNodeFailureInputSchema = z.object({
  nodes: z.array(MemberNameSchema).max(64).default([]).describe('Names of the nodes to simulate as down.'),
  replicas: z
    .array(z.string().max(64))
    .max(32)
    .default([])
    .describe('Names of replicas whose hosts are down. A replica that is not a node is ignored.'),
  links: z
    .array(z.object({ from: z.string().max(64), to: z.string().max(64) }))
    .max(512)
    .optional()
    .describe('Pairs of hosts that cannot reach each other. The links affect the VMs in replicated storage.'),
  isQuorumLost: z
    .boolean()
    .default(false)
    .describe('Assume that the cluster also loses quorum, which stops the HA VMs whose disks are not in Ceph.'),
});
export type SimulateNodeFailureInput = z.output<typeof SimulateNodeFailureInputSchema>;
