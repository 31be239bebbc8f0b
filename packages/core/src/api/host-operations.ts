/** The API of the operations that change one host at a time: maintenance, reboots, updates and upgrades of Quorate. */
import * as z from 'zod';
import { DisplayNameSchema } from '../access/user-name';
import { MemberNameSchema } from '../cluster/member';
import { HostUpdatesSchema, ReleaseVersionSchema } from '../hosts/updates';
import { DowntimeConsentSchema, PlannedMigrationSchema } from '../vms/downtime';

export const HostOperationKindSchema = z
  .enum(['maintenance', 'reboot', 'update', 'upgrade'])
  .describe(
    '`maintenance` keeps a host out of service until the operation is ended. `reboot` reboots it, and `update` first installs its updates. `upgrade` installs the latest Quorate release with apt, unless it is already installed, and then restarts one replica at a time.',
  );
export type HostOperationKind = z.infer<typeof HostOperationKindSchema>;

/** The steps for one host, in their order, with their descriptions. */
export const HOST_STEPS = {
  download: 'downloading updates',
  check: 'checking safety',
  drain: 'moving VMs away',
  prepare: 'preparing the replica',
  hold: 'in maintenance',
  install: 'installing updates',
  'back-up': 'creating a cluster backup',
  'install-quorate': 'installing Quorate',
  reboot: 'rebooting',
  verify: 'verifying the host',
  return: 'returning VMs',
  recover: 'waiting for replicated storage',
  'restart-replicas': 'restarting the replicas',
} as const;
export type HostStep = keyof typeof HOST_STEPS;
export const HostStepSchema = z.enum(Object.keys(HOST_STEPS) as [HostStep, ...HostStep[]]);

export const PlanHostOperationInputSchema = z.object({
  kind: HostOperationKindSchema,
  name: MemberNameSchema.optional().describe(
    'The host. Without it, `update` applies to all hosts. `upgrade` always does.',
  ),
});
export type PlanHostOperationInput = z.output<typeof PlanHostOperationInputSchema>;

const PlannedHostSchema = z.object({
  name: z.string(),
  skipReason: z.string().nullable().describe('Why the host is left out, or null if it is not.'),
  blockers: z.array(z.string()).describe('Why the host cannot be taken out of service now, one sentence each.'),
  warnings: z.array(z.string()).describe('The risks that do not prevent the operation.'),
  losesQuorum: z.boolean().describe('True if the cluster has too few voters to keep its quorum without the host.'),
  vms: z.array(PlannedMigrationSchema).describe('What happens to each VM. A stopped VM has the method `stay`.'),
  updates: HostUpdatesSchema.nullable(),
});
export type PlannedHost = z.infer<typeof PlannedHostSchema>;
/** The hosts are in the order in which the operation handles them. */
export const HostOperationPlanSchema = z.object({
  kind: HostOperationKindSchema,
  version: z.string().optional().describe('The version of Quorate that the hosts run after an `upgrade`.'),
  hosts: z.array(PlannedHostSchema),
});
export type HostOperationPlan = z.infer<typeof HostOperationPlanSchema>;

export const StartHostOperationInputSchema = PlanHostOperationInputSchema.extend({
  confirmed: z
    .array(DowntimeConsentSchema)
    .max(2_000)
    .default([])
    .describe('The VMs whose downtime is accepted, each with its `method` from the plan.'),
  allowQuorumLoss: z
    .boolean()
    .default(false)
    .describe('Accept that a cluster with one or two voters is unavailable while a voter is down.'),
  version: ReleaseVersionSchema.optional().describe('Required for `upgrade`: the `version` from the plan.'),
  reason: DisplayNameSchema.optional().describe('The reason, which other administrators see.'),
});
export type StartHostOperationInput = z.output<typeof StartHostOperationInputSchema>;

export const HostProgressSchema = z.object({
  name: z.string(),
  state: z.enum(['pending', 'current', 'done', 'skipped', 'canceled']),
});
/** The `result` of the tasks `host.maintenance`, `host.reboot`, `host.update` and `host.upgrade`. */
export const HostOperationResultSchema = z.object({ hosts: z.array(HostProgressSchema) });

export const CheckHostUpdatesInputSchema = z.object({
  name: MemberNameSchema.optional().describe('The host. Without it, all managed hosts are checked.'),
});
/** The hosts on which the check has started. `updates.isBusy` of their reports shows when it has finished. */
export const CheckHostUpdatesOutputSchema = z.object({ hosts: z.array(z.string()) });

type Named = { readonly kind: HostOperationKind; readonly hosts: readonly { readonly name: string }[] };

/** Names an operation with a noun phrase, such as "update of 3 hosts". */
export const nameHostOperation = ({ kind, hosts }: Named): string =>
  `${kind} of ${hosts.length === 1 ? hosts[0]?.name : `${hosts.length} hosts`}`;
