/**
 * API schemas for VM backup policies, which back up the VMs that match a label selector on a schedule. The policy for
 * cluster backups is in `backup-policy.ts`.
 */

import * as z from 'zod';
import { JobIdSchema } from '../jobs/job-id-schema';
import { LabelSelectorSchema } from '../resources/label-selector';
import { advice, step } from '../steps/advice';
import { FullNameSchema } from '../vms/vm';
import { defineKind, type ResourceOf, SelectorSchema } from './resources';
import {
  StoredRetentionSchema,
  VmBackupDestinationSchema,
  VmBackupRetentionSchema,
  withRetentionDefaults,
} from './vm-backups';

export const DEFAULT_POLICY_CRON = '0 3 * * *';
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
  retention: StoredRetentionSchema,
  verify: z.boolean().describe('Verify each backup with a boot test.'),
  isPaused: z.boolean().describe('A paused policy creates no scheduled backups.'),
});
export type VmBackupPolicySpec = z.output<typeof VmBackupPolicySpecSchema>;

/** Requests reject unknown fields, because a misspelled retention tier would delete backups. */
const SpecInputSchema = VmBackupPolicySpecSchema.extend({
  schedule: VmBackupPolicySpecSchema.shape.schedule.strict(),
  destination: VmBackupDestinationSchema.strict().default({}),
  retention: withRetentionDefaults(DEFAULT_POLICY_RETENTION).strict().default(DEFAULT_POLICY_RETENTION),
  verify: VmBackupPolicySpecSchema.shape.verify.default(true),
  isPaused: VmBackupPolicySpecSchema.shape.isPaused.default(false),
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

export const vmBackupPolicyKind = defineKind({
  kind: 'BackupPolicy',
  plural: 'vm-backup-policies',
  noun: 'VM backup policy',
  command: 'backup policy',
  scope: 'project',
  restoreRejection: advice`has a destination that must be checked; use ${step('create-backup-policy')} instead`,
  example: {
    name: 'nightly',
    spec: {
      selector: 'env=prod',
      schedule: { cron: '0 3 * * *' },
      destination: {},
      retention: DEFAULT_POLICY_RETENTION,
    },
  },
  spec: SpecInputSchema,
  // The default retention could delete backups that the current retention keeps.
  updateSpec: SpecInputSchema.extend({
    destination: VmBackupDestinationSchema.strict(),
    retention: VmBackupRetentionSchema.partial().strict().describe('An omitted rule keeps its current value.'),
  }),
  responseSpec: VmBackupPolicySpecSchema,
  status: {
    vmCount: z.number().int().describe('The number of VMs that match the selector.'),
    vms: z.array(z.string()).describe('The names of the first 50 matching VMs.'),
    nextRunAt: z.string().nullable().describe('Null while the policy is paused.'),
    lastRun: PolicyRunSchema.nullable(),
  },
});
export type VmBackupPolicy = ResourceOf<typeof vmBackupPolicyKind>;

/** The job enqueues one backup job for each VM. The policy's `status.lastRun` then reports their results. */
export const RunVmBackupPolicyOutputSchema = z.object({ name: z.string(), jobId: JobIdSchema });

export const BackupCoverageInputSchema = z.object({
  selector: SelectorSchema,
  limit: z.number().int().min(1).max(200).default(50),
  cursor: z.string().max(128).optional().describe('The `nextCursor` of the previous page.'),
  vm: FullNameSchema.optional().describe('Return only this VM.'),
  without: z
    .enum(['backup', 'verified-backup', 'policy'])
    .optional()
    .describe('Return only VMs without a backup, a recent verified backup, or an active policy or schedule.'),
});
export type BackupCoverageInput = z.output<typeof BackupCoverageInputSchema>;

export const VmCoverageSchema = z.object({
  name: z.string(),
  lastBackupAt: z.string().nullable().describe('The time of the latest complete, authenticated backup.'),
  gap: z
    .enum(['missing', 'outdated', 'unavailable', 'same-location', 'incomplete', 'unverified'])
    .nullable()
    .describe(
      "Null if a backup of the last 8 days has passed its boot test. Otherwise, what the VM lacks. A backup does not count if its host is down or its destination was removed (`unavailable`), if it would be lost with the host or the pool of one of the VM's disks (`same-location`), or if it lacks a disk that the VM has now (`incomplete`).",
    ),
  isExempt: z
    .boolean()
    .optional()
    .describe('True if the VM is marked as needing no backup. Totals and filters omit it.'),
  omits: z
    .object({
      disks: z.array(z.number().int()).describe('The slots of the excluded and the detached disks.'),
      devices: z.array(z.string()).describe('The passed-through devices.'),
    })
    .optional()
    .describe('What the VM has and its backups leave out. Absent if they leave out nothing.'),
  isCrashConsistent: z
    .boolean()
    .optional()
    .describe('True if the backup that protects the VM was created without freezing the file systems of the guest.'),
  onlyOn: z.string().optional().describe('The host that stores all usable backups of the VM, if there is such a host.'),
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
