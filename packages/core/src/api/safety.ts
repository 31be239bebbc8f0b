/** API schemas for the safety report: what happens if a host fails, and which VMs lack a recent verified backup. */
import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { VmStateSchema } from '../vms/vm';
import { VmCoverageSchema } from './vm-backup-policies';

export const SafetyInputSchema = z.object({
  host: MemberNameSchema.optional().describe('Return only this host, with up to 100 VMs in each of its lists.'),
});
export type SafetyInput = z.output<typeof SafetyInputSchema>;

const DownReasonSchema = z
  .enum([
    'ha-disabled',
    'local-disks',
    'no-target',
    'no-quorum',
    'no-storage',
    'ha-suspended',
    'needs-confirmation',
    'not-needed',
  ])
  .describe(
    '`local-disks` means that HA is disabled and requires a shared pool. `no-target` means that no other node can run the HA VM. `no-storage` means that replicated storage stops, which also affects VMs on other hosts. `needs-confirmation` means that the storage cannot reject the writes of the failed host, so the failover waits until the old guest is known to have stopped. `not-needed` means that the VM is marked as needing no HA.',
  );
export type DownReason = z.infer<typeof DownReasonSchema>;

const StrandedVmSchema = z.object({
  name: z.string(),
  reason: DownReasonSchema,
  detail: z.string().nullable().describe('The explanation of `no-target` or `needs-confirmation`, if it is known.'),
});
export type StrandedVm = z.infer<typeof StrandedVmSchema>;

const OutageReasonSchema = z
  .enum([...VmStateSchema.options, 'host-down', 'restart-loop', 'given-up'])
  .describe("The VM's state, unless its host is down, HA has restarted it repeatedly, or HA has given up on it.");
export type OutageReason = z.infer<typeof OutageReasonSchema>;

const VmNamesSchema = z.object({ count: z.number().int(), vms: z.array(z.string()).describe('The first names.') });

const HostFailureSchema = z.object({
  name: z.string(),
  isDown: z.boolean().describe('True if the host is not responding now.'),
  isNode: z.boolean(),
  quorum: z.enum(['kept', 'lost', 'not-a-voter']).describe('What happens to the quorum without this host.'),
  stopsStorage: z.boolean().optional().describe('True if replicated storage does not work without this host now.'),
  restartCount: z.number().int(),
  restarts: z
    .array(z.object({ name: z.string(), on: z.string().nullable() }))
    .describe('The first of the VMs that restart. In a large cluster, `on` is null unless `host` is given.'),
  downCount: z.number().int(),
  staysDown: z.array(StrandedVmSchema).describe('The first of the VMs that stay down.'),
  fencedCount: z.number().int().describe('The HA VMs on other hosts that stop because the quorum is lost.'),
  soleDisks: VmNamesSchema.describe('The VMs, running or not, with a disk that exists only on this host.'),
  soleBackups: VmNamesSchema.describe('The VMs whose backups all exist only on this host.'),
});
export type HostFailure = z.infer<typeof HostFailureSchema>;

const SetupSchema = z.object({
  voters: z.number().int(),
  nodes: z.number().int(),
  hasSharedPool: z.boolean(),
  hasVms: z.boolean(),
  hasHaVm: z.boolean().describe('True if any VM has high availability, whether or not it is running.'),
});
export type SafetySetup = z.infer<typeof SetupSchema>;

const ToleranceSchema = z.object({
  failures: z.number().int().describe('How many more hosts can fail while the quorum and replicated storage work.'),
  isReduced: z.boolean().describe('True if the cluster tolerates more failures when everything works.'),
  summary: z.string().describe('A clause such as "survives 1 more failure".'),
});
export type FailureTolerance = z.infer<typeof ToleranceSchema>;

export const SafetyReportSchema = z.object({
  tolerance: ToleranceSchema.optional().describe('It follows from the same facts as `hosts`. Absent for members.'),
  vms: z.object({
    total: z.number().int(),
    running: z.number().int().describe('The VMs that should be running.'),
    withoutFailover: z.number().int().describe('The running VMs that need HA and stay down if their host fails.'),
    withoutBackup: z.number().int().describe('The VMs that need a recent verified backup and have none.'),
    withOutage: z.number().int().describe('The VMs that are not running normally now, unless stopped on purpose.'),
    unprotected: z.number().int().describe('The VMs that have an outage, or lack a failover or a backup.'),
  }),
  outages: z
    .array(z.object({ name: z.string(), node: z.string(), reason: OutageReasonSchema }))
    .describe('The first 20 VMs that are not running normally now.'),
  hosts: z
    .array(HostFailureSchema)
    .describe('The hosts, with the greatest risk first. Only the first 20 name VMs. Empty for the member role.'),
  backupGaps: z.array(VmCoverageSchema).describe('The first 20 VMs without a recent verified backup, worst first.'),
  setup: SetupSchema.nullable().describe('The progress toward a protected VM in any project. Null for members.'),
});
export type SafetyReport = z.infer<typeof SafetyReportSchema>;
