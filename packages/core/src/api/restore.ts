/** API schemas for restoring the whole cluster from a backup, and for undoing a restore (`/v1/restore`). */
import * as z from 'zod';
import { RestoreCountsSchema } from '../cluster-restore/restore/counts';
import { OperationIdSchema, RestorePhaseSchema } from '../cluster-restore/restore/operation';
import { ChangeSummarySchema, RestoreChangeSchema, RestoreReviewSchema } from '../cluster-restore/restore/review';
import { CheckSchema } from '../plans/check';
import { SnapshotNameSchema } from './backups';
import { CONSENT_FIELD } from './consequences';

export const RestorePlanInputSchema = z.object({
  name: SnapshotNameSchema.describe('Name of the cluster backup. The backup can be stored on any replica.'),
});

/** The number of changes that a plan includes. */
export const PLAN_PAGE_SIZE = 200;

export const RestoreChangesQuerySchema = z.object({
  name: SnapshotNameSchema.optional().describe('List the changes that restoring this cluster backup would cause.'),
  undo: OperationIdSchema.optional().describe('List the changes that undoing this restore would cause.'),
  kind: z.string().max(64).optional().describe('List only the changes of this kind of record, such as `compute/vms`.'),
  limit: z.number().int().min(1).max(1_000).default(PLAN_PAGE_SIZE),
  cursor: z.string().max(255).optional().describe('The `nextCursor` value from the previous page.'),
});
export type RestoreChangesQuery = z.output<typeof RestoreChangesQuerySchema>;

/** A query that a replica without a copy of the backup forwards to a replica that has one. */
export const ForwardedPreviewSchema = RestoreChangesQuerySchema.extend({
  name: SnapshotNameSchema,
  showsCredentials: z.boolean(),
});
export type ForwardedPreview = z.output<typeof ForwardedPreviewSchema>;

export const RestoreChangesPageSchema = z.object({
  /** The changes that need a decision come first. Credentials are listed only for administrators. */
  changes: z.array(RestoreChangeSchema),
  nextCursor: z.string().nullable(),
});
export type RestoreChangesPage = z.output<typeof RestoreChangesPageSchema>;

/** The VMs, rules and credentials that an operation would change: the totals and one page of the list. */
export const RestorePreviewSchema = ChangeSummarySchema.extend(RestoreChangesPageSchema.shape);
export type RestorePreview = z.output<typeof RestorePreviewSchema>;

export const RestorePlanSchema = z.object({
  name: z.string(),
  takenAt: z.string(),
  sizeBytes: z.number(),
  revision: z.string().nullable(),
  replicas: z.array(z.string()),
  checks: z.array(CheckSchema),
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
  /** Null if the backup could not be compared with the current data. The check `changes` then gives the reason. */
  preview: RestorePreviewSchema.nullable().default(null),
  /** The effects of the restore, one sentence each. */
  consequences: z.array(z.string()),
  isAllowed: z.boolean(),
});
export type RestorePlan = z.output<typeof RestorePlanSchema>;

export const UndoPlanInputSchema = z.object({ id: OperationIdSchema.describe('ID of the restore to undo.') });
export const UndoPlanSchema = z.object({
  id: OperationIdSchema,
  preview: RestorePreviewSchema,
  /** The effects of the undo, one sentence each. */
  consequences: z.array(z.string()),
});
export type UndoPlan = z.output<typeof UndoPlanSchema>;

const accept = z
  .boolean()
  .optional()
  .describe(
    'Accept the defaults of the review in advance. They roll back nothing that needs a decision, and confirm no node as off.',
  );

export const ApplyRestoreInputSchema = z.object({
  name: SnapshotNameSchema.describe('Name of the cluster backup.'),
  confirm: z.string().max(255).describe('The backup name, as confirmation.'),
  accept,
});
export const UndoRestoreInputSchema = z.object({
  id: OperationIdSchema.describe('ID of the restore to undo.'),
  confirm: z.string().max(255).describe('The restore ID, as confirmation.'),
  accept,
});
export const AcceptRestoreInputSchema = z.object({
  id: OperationIdSchema.describe('ID of the restore or undo whose changes you have reviewed.'),
  rollBack: z
    .union([z.literal('all'), z.array(z.string().max(512)).max(10_000)])
    .default([])
    .describe('The `rollBackId` of each change that gets its state from the backup, or `all`. Default: none.'),
  ...CONSENT_FIELD,
});
export type AcceptRestoreInput = z.output<typeof AcceptRestoreInputSchema>;
export const AcceptRestoreOutputSchema = z.object({ review: RestoreReviewSchema });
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
  /** Null if the cluster has not been restored since it was created or recovered. */
  restore: RestoreStatusSchema.nullable(),
  /** A later request that was aborted before any replica prepared it, or null if there is none. */
  refused: z
    .object({ id: OperationIdSchema, name: z.string().nullable(), by: z.string(), at: z.string(), reason: z.string() })
    .nullable()
    .default(null),
  /** The review of the latest restore or undo, including a restore on a single host. Null if there was none. */
  review: RestoreReviewSchema.nullable().default(null),
});
export type RestoreStatusOutput = z.output<typeof RestoreStatusOutputSchema>;
export const RestoreStartedOutputSchema = z.object({ id: OperationIdSchema });
