/**
 * API schemas for VM backup policies, which back up the VMs that match a label selector on a schedule. The policy for
 * cluster backups is in `backup-policy.ts`.
 */
import { z } from 'zod';
import { FullNameSchema } from '../compute/vm';
import { LabelSelectorSchema } from '../resources/label-selector';
import { DescriptionSchema, LabelsSchema, MetadataSchema } from '../resources/metadata';
import { JobIdSchema } from './jobs';
import { ListResourcesInputSchema } from './resources';
import { VmBackupDestinationSchema, VmBackupRetentionSchema } from './vm-backups';
import { WarningsSchema } from './warnings';

export const DEFAULT_POLICY_RETENTION = { newest: 3, hourly: 0, daily: 7, weekly: 4, monthly: 0 };

export const VmBackupPolicySpecSchema = z.object({
  selector: LabelSelectorSchema.describe(
    'Label selector of the VMs, such as `env=prod`. An empty string selects all VMs.',
  ),
  schedule: z.object({
    cron: z.string().trim().min(1).max(128).describe('Cron expression, such as "0 3 * * *".'),
    zone: z.string().min(1).max(64).default('UTC').describe('Time zone of the cron expression.'),
  }),
  destination: VmBackupDestinationSchema,
  retention: VmBackupRetentionSchema,
  verify: z.boolean().describe('Verify each backup with a boot test.'),
  isPaused: z.boolean().describe('A paused policy creates no scheduled backups.'),
});
export type VmBackupPolicySpec = z.output<typeof VmBackupPolicySpecSchema>;

/** Requests reject unknown fields, because a misspelled retention tier would delete backups. */
const SpecInputSchema = VmBackupPolicySpecSchema.extend({
  schedule: VmBackupPolicySpecSchema.shape.schedule.strict(),
  destination: VmBackupDestinationSchema.strict(),
  retention: VmBackupRetentionSchema.strict(),
}).strict();

/** One run of a policy. The numbers count the run's backup jobs. */
export const PolicyRunSchema = z.object({
  jobId: z.string(),
  startedAt: z.string(),
  succeeded: z.number().int(),
  failed: z.number().int(),
  pending: z.number().int(),
  failures: z
    .array(z.object({ vm: z.string(), jobId: z.string(), message: z.string() }))
    .describe('The first 20 failures.'),
});
export type PolicyRun = z.infer<typeof PolicyRunSchema>;

export const VmBackupPolicySchema = z.object({
  metadata: MetadataSchema,
  spec: VmBackupPolicySpecSchema,
  status: z.object({
    vmCount: z.number().int().describe('The number of VMs that match the selector.'),
    vms: z.array(z.string()).describe('The names of the first 50 matching VMs.'),
    nextRunAt: z.string().nullable().describe('Null while the policy is paused.'),
    lastRun: PolicyRunSchema.nullable(),
  }),
});
export type VmBackupPolicy = z.infer<typeof VmBackupPolicySchema>;
export const SavedVmBackupPolicySchema = VmBackupPolicySchema.extend({ warnings: WarningsSchema });
export type SavedVmBackupPolicy = z.infer<typeof SavedVmBackupPolicySchema>;
export const ListVmBackupPoliciesOutputSchema = z.object({ policies: z.array(VmBackupPolicySchema) });

export const NamedVmBackupPolicySchema = z.object({ name: FullNameSchema });
export const CreateVmBackupPolicyInputSchema = NamedVmBackupPolicySchema.extend({
  labels: LabelsSchema.optional(),
  description: DescriptionSchema.optional(),
  spec: SpecInputSchema.extend({
    destination: SpecInputSchema.shape.destination.default({}),
    retention: SpecInputSchema.shape.retention.default(DEFAULT_POLICY_RETENTION),
    verify: SpecInputSchema.shape.verify.default(true),
    isPaused: SpecInputSchema.shape.isPaused.default(false),
  }),
});
export type CreateVmBackupPolicyInput = z.output<typeof CreateVmBackupPolicyInputSchema>;

export const UpdateVmBackupPolicyInputSchema = NamedVmBackupPolicySchema.extend({
  spec: SpecInputSchema.partial().describe('The fields to replace. Omitted fields are kept.'),
  resourceVersion: z
    .string()
    .max(20)
    .optional()
    .describe('If set, the update fails with CONFLICT unless the policy still has this `metadata.resourceVersion`.'),
});
export type UpdateVmBackupPolicyInput = z.output<typeof UpdateVmBackupPolicyInputSchema>;

/** The job enqueues one backup job for each VM. The policy's `status.lastRun` then reports their results. */
export const RunVmBackupPolicyOutputSchema = NamedVmBackupPolicySchema.extend({ jobId: JobIdSchema });

export const BackupCoverageInputSchema = ListResourcesInputSchema.extend({
  vm: FullNameSchema.optional().describe('Return only this VM.'),
  without: z
    .enum(['backup', 'policy'])
    .optional()
    .describe('Return only VMs that have no backup, or only VMs that no active policy or schedule backs up.'),
});
export type BackupCoverageInput = z.output<typeof BackupCoverageInputSchema>;

const VmCoverageSchema = z.object({
  name: z.string(),
  lastBackupAt: z.string().nullable().describe('The time of the latest complete, authenticated backup.'),
  policies: z.array(z.string()).describe('The policies that select the VM and are not paused.'),
  schedules: z.array(z.string()).describe("The VM's schedules of the kind `vm.backup` that are not paused."),
});
export type VmCoverage = z.infer<typeof VmCoverageSchema>;
export const BackupCoverageSchema = z.object({
  vms: z.array(VmCoverageSchema),
  nextCursor: z.string().nullable(),
  counts: z
    .object({ vms: z.number().int(), withoutBackup: z.number().int(), withoutPolicy: z.number().int() })
    .describe('The totals of all pages, before the filter `without` is applied.'),
});
export type BackupCoverage = z.infer<typeof BackupCoverageSchema>;
