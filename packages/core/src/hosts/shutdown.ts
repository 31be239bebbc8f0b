/** The state and the plan of a cluster shutdown, which stops all guests and then powers off all hosts. */
import * as z from 'zod';

/** The most VMs that a shutdown names in one list. */
export const MAX_LISTED_VMS = 100;

export const ShutdownPhaseSchema = z
  .enum(['stopping-vms', 'stopping-nodes', 'stopping-replicas', 'starting-vms', 'finished'])
  .describe(
    'Guests stop first. The nodes that are not replicas are then powered off, followed by the replicas. `starting-vms` follows the power-on, a cancellation or a failure.',
  );
export type ShutdownPhase = z.infer<typeof ShutdownPhaseSchema>;

/** Returns true from the request of a shutdown until the cluster starts its VMs again. */
export const isShuttingDown = (shutdown: { readonly phase: ShutdownPhase } | null): boolean =>
  shutdown !== null && shutdown.phase !== 'starting-vms' && shutdown.phase !== 'finished';

export const ClusterShutdownSchema = z.object({
  id: z.string(),
  phase: ShutdownPhaseSchema,
  requestedAt: z.iso.datetime(),
  requestedBy: z.string(),
  isEmergency: z.boolean().describe('True if the shutdown continues after failures and cannot be canceled.'),
  deadline: z.iso.datetime().describe('The time at which the last guests are powered off.'),
  currentGroup: z
    .object({ startOrder: z.number().int(), deadline: z.iso.datetime() })
    .nullable()
    .describe('The VMs that are shutting down now, and the time at which they are powered off.'),
  remainingVms: z.number().int().describe('The number of VMs that still have to stop, or to start.'),
  forcedVms: z.array(z.string()).describe(`Up to ${MAX_LISTED_VMS} VMs that did not shut down in time.`),
  failedVms: z.array(z.string()).describe(`Up to ${MAX_LISTED_VMS} VMs that could not be powered off.`),
  failedHosts: z
    .array(z.object({ name: z.string(), error: z.string() }))
    .describe('The hosts that did not confirm the request to power off.'),
  awaitedNodes: z.array(z.string()).describe('The nodes that ran before the shutdown and have not returned yet.'),
  outcome: z
    .enum(['powered-on', 'canceled', 'interrupted', 'failed'])
    .nullable()
    .describe('Why the VMs start again. `interrupted`: the replicas stopped before all guests did.'),
});
export type ClusterShutdown = z.infer<typeof ClusterShutdownSchema>;

export const ShutdownPlanSchema = z.object({
  groups: z
    .array(z.object({ startOrder: z.number().int(), count: z.number().int(), vms: z.array(z.string()) }))
    .describe(`The running VMs in the order in which they stop. Each group names up to ${MAX_LISTED_VMS} VMs.`),
  hosts: z.array(
    z.object({
      name: z.string(),
      isReplica: z.boolean(),
      isOnline: z.boolean(),
      problem: z.string().nullable().describe('Why Quorate cannot power off this host although it is online.'),
    }),
  ),
  blockers: z.array(z.string()).describe('The reasons why a shutdown is rejected unless it is an emergency.'),
  warnings: z.array(z.string()),
});
export type ShutdownPlan = z.infer<typeof ShutdownPlanSchema>;
