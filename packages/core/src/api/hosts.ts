/** The API of host management. A host is the server of a replica, a node or both, and has their name. */
import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { HOST_STATE_LABELS, type HostState } from '../hosts/host-state';
import { PackageUpdateSchema } from '../hosts/updates';
import { CONSENT_FIELD } from './consequences';
import { HostReportSchema } from './host-service';
import { TaskSchema } from './tasks';

export const NamedHostSchema = z.object({ name: MemberNameSchema });

export const HostSchema = z.object({
  name: z.string(),
  isReplica: z.boolean(),
  isNode: z.boolean(),
  isOnline: z.boolean(),
  state: z
    .enum(Object.keys(HOST_STATE_LABELS) as HostState[])
    .optional()
    .describe('The most severe state of the replica and the node. Version 0.6.0 omits it.'),
  quorateVersion: z.string().nullable().describe("The version that the host's replica or agent runs, if it is known."),
  problem: z.string().nullable().describe('Why Quorate cannot manage the host now, or null if it can.'),
  report: HostReportSchema.nullable().describe('The last report of the host. It is outdated if `problem` is set.'),
});
export type Host = z.infer<typeof HostSchema>;

export const ListHostsOutputSchema = z.object({ items: z.array(HostSchema) });
export type ListHostsOutput = z.infer<typeof ListHostsOutputSchema>;

export const ListHostUpdatesOutputSchema = z.object({ name: z.string(), packages: z.array(PackageUpdateSchema) });
export type ListHostUpdatesOutput = z.infer<typeof ListHostUpdatesOutputSchema>;

export const EndHostMaintenanceOutputSchema = z.object({
  name: z.string(),
  task: TaskSchema.nullable().describe('The maintenance that now returns the VMs, or null if the host had none.'),
});
export type EndHostMaintenanceOutput = z.infer<typeof EndHostMaintenanceOutputSchema>;

/** The lists contain sentences for display. */
export const HostRemovalPlanSchema = z.object({
  name: z.string(),
  blockers: z.array(z.string()).describe('Why the host cannot be removed now.'),
  consequences: z.array(z.string()).describe('The effects on the control plane.'),
  needsForce: z.boolean().describe('True if the cluster would tolerate too few failures afterwards.'),
  losses: z.array(z.string()).describe('The VMs, backups and images that would be abandoned.'),
});
export type HostRemovalPlan = z.infer<typeof HostRemovalPlanSchema>;

export const RemoveHostInputSchema = NamedHostSchema.extend({
  ...CONSENT_FIELD,
  force: z.boolean().default(false).describe('Remove the host even if the cluster then tolerates too few failures.'),
  confirm: z
    .string()
    .max(64)
    .optional()
    .describe(
      "The host's name, to accept the losses of the plan. The VMs are removed from the cluster, HA VMs are powered off, and the backups become inaccessible. No files are deleted.",
    ),
});
export type RemoveHostInput = z.output<typeof RemoveHostInputSchema>;

/** `removedVms` lists the names of the VMs that were abandoned with the host. */
export const RemoveHostOutputSchema = z.object({ name: z.string(), removedVms: z.array(z.string()) });
export type RemoveHostOutput = z.infer<typeof RemoveHostOutputSchema>;
