/** API schemas of the action Protect, which gives VMs shared storage, high availability and backups. */
import * as z from 'zod';
import { DowntimeConsentSchema, PlannedMigrationSchema } from '../vms/downtime';
import { ComputeNameSchema, FullNameSchema } from '../vms/vm';
import { SelectorSchema } from './resources';

/** The plan of each move asks two hosts. */
export const MAX_PROTECTED_VMS = 200;

export const PlanProtectionInputSchema = z.strictObject({
  names: z
    .array(FullNameSchema)
    .min(1)
    .max(MAX_PROTECTED_VMS)
    .optional()
    .describe('Default: the VMs that match `selector` and lack a part of the protection.'),
  selector: SelectorSchema,
  ha: z.boolean().default(true).describe('Enable high availability, after moving local disks to a shared pool.'),
  backup: z.boolean().default(true).describe('Schedule backups, and create one now unless a recent one is verified.'),
  pool: ComputeNameSchema.optional().describe(
    'Move all disks to this pool, even without `ha`. Default: VMs with local disks move to the default shared pool.',
  ),
  policy: ComputeNameSchema.optional().describe(
    'The backup policy for VMs that have none, which is created if necessary. Default: the first policy of the project that selects its label `backup-policy/NAME`, or a new policy `daily`.',
  ),
});
export type PlanProtectionInput = z.output<typeof PlanProtectionInputSchema>;

export const ProtectInputSchema = PlanProtectionInputSchema.extend({
  confirmed: z
    .array(DowntimeConsentSchema)
    .max(MAX_PROTECTED_VMS)
    .default([])
    .describe('The accepted downtime, by full VM name. Any other VM whose move requires downtime gets only backups.'),
  zone: z.string().min(1).max(64).default('UTC').describe('The time zone of a new policy, which runs at 03:00.'),
  bytesPerSecond: z.int().min(1_048_576).optional().describe('The bandwidth limit of a live migration.'),
});
export type ProtectInput = z.output<typeof ProtectInputSchema>;

const ProblemSchema = z.object({
  reason: z.enum(['no-shared-pool', 'no-destination', 'other']),
  message: z.string(),
  hint: z.string().nullable(),
});
export type ProtectionProblem = z.infer<typeof ProblemSchema>;

const StateSchema = z
  .enum(['done', 'planned', 'skipped', 'blocked'])
  .describe('`skipped` means that the request omits this part, or that the VM is marked as not needing it.');

export const PlannedProtectionSchema = z.object({
  name: z.string(),
  project: z.string(),
  ha: z.object({
    state: StateSchema,
    move: PlannedMigrationSchema.pick({ method: true, reason: true })
      .extend({ pool: z.string(), sizeBytes: z.number().describe('The size of the disks, as the guest sees it.') })
      .nullable(),
    problem: ProblemSchema.nullable(),
  }),
  backup: z.object({
    state: StateSchema,
    policy: z.string().nullable().describe('The full name of the policy that the VM joins.'),
    isDue: z.boolean().describe('True if a backup is created now.'),
    problem: ProblemSchema.nullable().describe('A planned backup has a problem if it would be lost with the VM.'),
  }),
});
export type PlannedProtection = z.infer<typeof PlannedProtectionSchema>;

export const ProtectionPlanSchema = z.object({
  vms: z.array(PlannedProtectionSchema),
  newPolicies: z.array(z.string()).describe('The policies that are created.'),
  warnings: z.array(z.string()),
  isPartial: z.boolean().describe(`True if more than ${MAX_PROTECTED_VMS} VMs lack protection.`),
});
export type ProtectionPlan = z.infer<typeof ProtectionPlanSchema>;
