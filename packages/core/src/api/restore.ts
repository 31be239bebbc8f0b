/** Restoring the whole cluster from a snapshot, and taking that back. `/v1/restore`. */
import { z } from 'zod';
import { RestoreCountsSchema } from '../restore/counts';
import { OperationIdSchema, RestorePhaseSchema } from '../restore/operation';
import { SnapshotNameSchema } from './backups';

export const RestorePlanInputSchema = z.object({
  name: SnapshotNameSchema.describe('Name of the cluster backup. The backup can be stored on any replica.'),
});

/** One line of the plan; a restore is refused while one of them has failed. */
export const RestoreCheckSchema = z.object({
  check: z.string(),
  replica: z.string().nullable(),
  outcome: z.enum(['passed', 'failed', 'warning']),
  detail: z.string(),
  /** What to do about what failed; null: nothing has to be done. */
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
  /** By kind of record. `lost`: made or changed since the snapshot; `returning`: deleted since. Null: cannot be told. */
  changes: z.array(
    z.object({
      kind: z.string(),
      inSnapshot: z.number(),
      now: z.number(),
      lost: z.number().nullable(),
      returning: z.number().nullable(),
    }),
  ),
  /** What will be true afterwards, one sentence each. */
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

/** The newest operation, as the replica that answers knows it. */
export const RestoreStatusSchema = z.object({
  id: OperationIdSchema,
  kind: z.enum(['restore', 'undo']),
  /** The snapshot; null for an undo. */
  name: z.string().nullable(),
  coordinator: z.string(),
  by: z.string(),
  startedAt: z.string(),
  fromGeneration: z.number(),
  toGeneration: z.number(),
  phase: RestorePhaseSchema,
  reason: z.string().nullable(),
  /** The replica that answers. */
  reportedBy: z.string(),
  canUndo: z.boolean(),
  /** What was restored, counted by kind before anybody wrote; null: not counted yet, or what the snapshot held is not known. */
  counts: RestoreCountsSchema.nullable(),
  steps: z.array(z.object({ at: z.string(), text: z.string() })),
  /** Every voter; `phase` null: it has no record of it. Empty `phase` and `isReachable` false: it does not answer. */
  replicas: z.array(z.object({ name: z.string(), isReachable: z.boolean(), phase: RestorePhaseSchema.nullable() })),
});
export type RestoreStatus = z.output<typeof RestoreStatusSchema>;

export const RestoreStatusOutputSchema = z.object({
  /** Null: there never was one. */
  restore: RestoreStatusSchema.nullable(),
  /** One that was asked for later, and given up before any replica prepared it; null: there is none. */
  refused: z
    .object({ id: OperationIdSchema, name: z.string().nullable(), by: z.string(), at: z.string(), reason: z.string() })
    .nullable()
    .default(null),
});
export type RestoreStatusOutput = z.output<typeof RestoreStatusOutputSchema>;
export const RestoreStartedOutputSchema = z.object({ id: OperationIdSchema });
export type RestoreStartedOutput = z.output<typeof RestoreStartedOutputSchema>;
