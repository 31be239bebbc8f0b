/** The API that replaces a dead host with a blank one. */
import * as z from 'zod';
import { InterfaceNameSchema } from '../hosts/network/config';
import { NetworkTakeoverSchema } from '../hosts/network/takeover';
import { pluralize } from '../text/format';
import { ComputeNameSchema } from '../vms/vm';
import { NamedHostSchema } from './hosts';

const ReplacedVmSchema = z.object({
  name: z.string(),
  recovery: z
    .enum(['failover', 'shared-disks', 'backup', 'none'])
    .describe(
      '`failover`: HA restarts the VM. `shared-disks`: its disks have survived. `backup`: it needs its backup. `none`: it has no backup outside the host.',
    ),
  backedUpAt: z.string().nullable().describe('Time of the latest usable backup outside the host.'),
});
export type ReplacedVm = z.infer<typeof ReplacedVmSchema>;

const RolesSchema = z.object({
  replica: z.enum(['voter', 'standby']).nullable().describe('Null for a host that is only a node.'),
  isNode: z.boolean(),
});

/** What the replacement of a host would do. */
export const HostReplacementPlanSchema = z.object({
  name: z.string(),
  ...RolesSchema.shape,
  isInProgress: z.boolean().describe('True if a request continues an earlier replacement with a new invitation.'),
  vms: z.array(ReplacedVmSchema),
  warnings: z.array(z.string()).describe('What else is lost with the host, and what needs attention.'),
});
export type HostReplacementPlan = z.infer<typeof HostReplacementPlanSchema>;

export const HOST_REPLACEMENT_STATES = {
  removing: 'the old host is not completely removed yet',
  waiting: 'waiting for the new host to join',
  joined: 'the new host has joined, and the replacement can be finished',
  finishing: 'setting up the new host',
  finished: 'finished',
  canceled: 'canceled',
} as const;

export const HostReplacementSchema = z.object({
  name: z.string(),
  ...RolesSchema.shape,
  state: z.enum(['removing', 'waiting', 'joined', 'finishing', 'finished', 'canceled']),
  taskId: z.string().describe('The task that has the progress, the failure and the warnings.'),
  vms: z.array(ReplacedVmSchema).describe('The VMs of the old host that have not been restored or deleted.'),
  network: NetworkTakeoverSchema.nullable().describe('The network configuration that is still to be taken over.'),
});
export type HostReplacement = z.infer<typeof HostReplacementSchema>;

export const ListHostReplacementsOutputSchema = z.object({ items: z.array(HostReplacementSchema) });

export const StartHostReplacementInputSchema = z.strictObject({
  ...NamedHostSchema.shape,
  confirm: z.string().max(64).optional().describe('The name of the host, to confirm that it is permanently off.'),
});
export type StartHostReplacementInput = z.output<typeof StartHostReplacementInputSchema>;

/** The only response that contains the invitation, which is as secret as a join token. */
export const StartHostReplacementOutputSchema = z.object({
  replacement: HostReplacementSchema,
  invitation: z.string(),
  expiresAt: z.string(),
  joinCommand: z.string().describe('The command for a new host that already has Quorate.'),
  installCommand: z.string().nullable().describe('The command for a blank host. Null if the replica has no packages.'),
});
export type StartHostReplacementOutput = z.infer<typeof StartHostReplacementOutputSchema>;

export const FinishHostReplacementInputSchema = z.strictObject({
  ...NamedHostSchema.shape,
  restoreVms: z.boolean().describe('Restore the VMs of the old host, and start those that were running.'),
  nics: z
    .record(InterfaceNameSchema, InterfaceNameSchema)
    .refine((nics) => Object.keys(nics).length <= 64, 'must have at most 64 entries')
    .optional()
    .describe('The NIC of the new host for each NIC in `network.oldNics`.'),
  keepNetwork: z.boolean().optional().describe('Leave the network of the new host unchanged, instead of `nics`.'),
  fallbackPool: ComputeNameSchema.optional().describe('Storage pool for disks whose own pool the new host lacks.'),
});
export type FinishHostReplacementInput = z.output<typeof FinishHostReplacementInputSchema>;

export const isReplacementOpen = ({ state }: HostReplacement): boolean => state !== 'finished' && state !== 'canceled';

/** Returns a phrase such as "voter and node". */
export const describeReplacedRoles = ({ replica, isNode }: z.infer<typeof RolesSchema>): string =>
  [...(replica === null ? [] : [replica]), ...(isNode ? ['node'] : [])].join(' and ');

export const VM_RECOVERY_TEXTS = {
  failover: 'restarts automatically (HA)',
  'shared-disks': 'keeps its disks on shared storage',
  backup: 'can be restored from its backup',
  none: 'has no backup, and cannot be restored',
} as const satisfies Record<ReplacedVm['recovery'], string>;

/** Returns a sentence about the VMs that have no backup, or null if there are none. */
export const describeUnrecoverableVms = (vms: readonly ReplacedVm[]): string | null => {
  const { length } = vms.filter(({ recovery }) => recovery === 'none');
  if (length === 0) return null;
  return `${pluralize(length, 'VM')} had disks on the old host and no backup elsewhere. Such a VM stays listed as missing until you delete it.`;
};
