/** API schemas for restoring the whole cluster from a backup, and for undoing a restore (`/v1/restore`). */
import { z } from 'zod';
import { RestoreCountsSchema } from '../restore/counts';
import { OperationIdSchema, RestorePhaseSchema } from '../restore/operation';
import { SnapshotNameSchema } from './backups';

export const RestorePlanInputSchema = z.object({
  name: SnapshotNameSchema.describe('Name of the cluster backup. The backup can be stored on any replica.'),
});

/** One check of a restore plan. The restore is rejected if any check has failed. */
export const RestoreCheckSchema = z.object({
  check: z.string(),
  replica: z.string().nullable(),
  outcome: z.enum(['passed', 'failed', 'warning']),
  detail: z.string(),
  /** How to fix the problem, or null if no action is needed. */
  fix: z.string().nullable(),
});
export type RestoreCheck = z.output<typeof RestoreCheckSchema>;

export const RestorePlanSchema = z.object({
  name: z.string(),
  takenAt: z.string(),
  sizeBytes: z.number(),
  revision: z.string().nullable(),
  replicas: z.array(z.string()),
  checks: z.array(RestoreCheckSchema),
  /**
   * The effect on each record kind. `lost` counts records created or changed since the backup, and `returning` counts
   * records deleted since then. Both are null if they are unknown.
   */
  changes: z.array(
    z.object({
      kind: z.string(),
      inSnapshot: z.number(),
      now: z.number(),
      lost: z.number().nullable(),
      returning: z.number().nullable(),
    }),
  ),
  /** The effects of the restore, one sentence each. */
  consequences: z.array(z.string()),
  isAllowed: z.boolean(),
});
export type RestorePlan = z.output<typeof RestorePlanSchema>;

export const ApplyRestoreInputSchema = z.object({
  name: SnapshotNameSchema.describe('Name of the cluster backup.'),
  confirm: z.string().max(255).describe('The backup name, as confirmation.'),
});
export const UndoRestoreInputSchema = z.object({
  id: OperationIdSchema.describe('ID of the restore to undo.'),
  confirm: z.string().max(255).describe('The restore ID, as confirmation.'),
});
export const AbortRestoreInputSchema = z.object({ id: OperationIdSchema.describe('ID of the restore to abort.') });

/** The latest restore or undo, as the responding replica knows it. */
export const RestoreStatusSchema = z.object({
  id: OperationIdSchema,
  kind: z.enum(['restore', 'undo']),
  /** The name of the backup, or null for an undo. */
  name: z.string().nullable(),
  coordinator: z.string(),
  by: z.string(),
  startedAt: z.string(),
  fromGeneration: z.number(),
  toGeneration: z.number(),
  phase: RestorePhaseSchema,
  reason: z.string().nullable(),
  /** The name of the responding replica. */
  reportedBy: z.string(),
  canUndo: z.boolean(),
  /**
   * The restored records by kind, counted before any new writes. Null if they are not counted yet, or if the contents
   * of the backup are unknown.
   */
  counts: RestoreCountsSchema.nullable(),
  steps: z.array(z.object({ at: z.string(), text: z.string() })),
  /** Every voter. `phase` is null if the voter has no record of the operation, or if it is unreachable. */
  replicas: z.array(z.object({ name: z.string(), isReachable: z.boolean(), phase: RestorePhaseSchema.nullable() })),
});
export type RestoreStatus = z.output<typeof RestoreStatusSchema>;

export const RestoreStatusOutputSchema = z.object({
  /** Null if the cluster was never restored. */
  restore: RestoreStatusSchema.nullable(),
  /** A later request that was aborted before any replica prepared it, or null if there is none. */
  refused: z
    .object({ id: OperationIdSchema, name: z.string().nullable(), by: z.string(), at: z.string(), reason: z.string() })
    .nullable()
    .default(null),
});
export type RestoreStatusOutput = z.output<typeof RestoreStatusOutputSchema>;
export const RestoreStartedOutputSchema = z.object({ id: OperationIdSchema });
export type RestoreStartedOutput = z.output<typeof RestoreStartedOutputSchema>;
