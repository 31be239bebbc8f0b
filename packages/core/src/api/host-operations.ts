/** The API of the operations that change one host at a time: maintenance, reboots, updates and upgrades of Quorate. */
import { z } from 'zod';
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
  vms: z.array(PlannedMigrationSchema).describe('What happens to the running VMs. Stopped VMs stay on the host.'),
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

const CONSENT_FIELDS = {
  confirmed: z
    .array(DowntimeConsentSchema)
    .max(2_000)
    .default([])
    .describe('The VMs whose downtime is accepted, each with its `method` from the plan.'),
  allowQuorumLoss: z
    .boolean()
    .default(false)
    .describe('Accept that a cluster with one or two voters is unavailable while a voter is down.'),
};

export const StartHostOperationInputSchema = PlanHostOperationInputSchema.extend({
  ...CONSENT_FIELDS,
  version: ReleaseVersionSchema.optional().describe('Required for `upgrade`: the `version` from the plan.'),
  reason: DisplayNameSchema.optional().describe('The reason, which other administrators see.'),
});
export type StartHostOperationInput = z.output<typeof StartHostOperationInputSchema>;

export const NamedHostOperationSchema = z.object({ id: z.string().regex(/^[0-9a-f]{16}$/) });
export const ResumeHostOperationInputSchema = NamedHostOperationSchema.extend(CONSENT_FIELDS);
export type ResumeHostOperationInput = z.output<typeof ResumeHostOperationInputSchema>;

export const HostProgressSchema = z.object({
  name: z.string(),
  state: z.enum(['pending', 'current', 'done', 'skipped', 'canceled']),
  notes: z.array(z.string()).describe('Why the host was skipped, or what was not returned to its previous state.'),
});
export type HostProgress = z.infer<typeof HostProgressSchema>;

export const HostFailureSchema = z.object({
  message: z.string(),
  log: z.string().describe("The end of apt's output."),
});

export const HostOperationSchema = z.object({
  id: z.string(),
  kind: HostOperationKindSchema,
  state: z
    .enum(['running', 'holding', 'failed', 'done', 'canceled'])
    .describe('`holding` means that the host is in maintenance. A `failed` operation waits to be resumed or canceled.'),
  hosts: z.array(HostProgressSchema),
  step: HostStepSchema.nullable().describe('The step of the current host.'),
  detail: z.string().nullable().describe('What the step is doing or waiting for.'),
  failure: HostFailureSchema.nullable(),
  isCanceling: z.boolean(),
  reason: z.string().nullable(),
  startedBy: z.string(),
  startedAt: z.string(),
  endedAt: z.string().nullable(),
});
export type HostOperation = z.infer<typeof HostOperationSchema>;
/** `operation` is the latest one, or null if there has been none. */
export const HostOperationOutputSchema = z.object({ operation: HostOperationSchema.nullable() });

export const CheckHostUpdatesInputSchema = z.object({
  name: MemberNameSchema.optional().describe('The host. Without it, all managed hosts are checked.'),
});
/** The hosts on which the check has started. `updates.isBusy` of their reports shows when it has finished. */
export const CheckHostUpdatesOutputSchema = z.object({ hosts: z.array(z.string()) });

type Named = { readonly kind: HostOperationKind; readonly hosts: readonly { readonly name: string }[] };

/** Names an operation with a noun phrase, such as "update of 3 hosts". */
export const nameHostOperation = ({ kind, hosts }: Named): string =>
  `${kind} of ${hosts.length === 1 ? hosts[0]?.name : `${hosts.length} hosts`}`;

/** Returns true if the operation has not ended. */
export const isHostOperationOpen = ({ endedAt }: Pick<HostOperation, 'endedAt'>): boolean => endedAt === null;

/** Summarizes an operation in one sentence. */
export const describeHostOperation = (operation: HostOperation): string => {
  const { state, hosts, detail, isCanceling } = operation;
  if (state === 'holding' && !isCanceling)
    return `${hosts[0]?.name} is in maintenance, ${detail === null ? 'and can be shut down' : 'but must not be shut down now'}.`;
  const running = isCanceling ? 'is being canceled' : 'is in progress';
  const outcomes = { running, holding: running, failed: 'has stopped', done: 'is complete', canceled: 'was canceled' };
  return `The ${nameHostOperation(operation)} ${outcomes[state]}.`;
};

/** Describes the state of one host of an operation, in lowercase. */
export const describeHostProgress = ({ step, detail, failure }: HostOperation, { state }: HostProgress): string => {
  if (state !== 'current' || step === null) return state;
  if (failure !== null) return `failed while ${HOST_STEPS[step]}`;
  return detail === null ? HOST_STEPS[step] : `${HOST_STEPS[step]} (${detail})`;
};
