/**
 * API schemas for restoring individual records from a cluster backup into the live store. A restore does exactly what
 * its plan showed: the client passes the revision at which the plan was computed, and a record is written only if it
 * has not changed since then.
 */

import * as z from 'zod';
import { StepsSchema } from '../steps/step-schema';
import { SnapshotNameSchema } from './backups';
import { RecordPathSchema, RecordSourceSchema } from './browse';
import { CONSENT_FIELD } from './consequences';

const RevisionSchema = z.string().regex(/^[0-9]{1,19}$/);
const CountSchema = z.number().int().nonnegative();

/** The maximum number of record paths in one request. */
export const RESTORE_PATHS_MAX = 200;

const selectionFields = {
  name: SnapshotNameSchema,
  paths: z
    .array(RecordPathSchema)
    .min(1)
    .max(RESTORE_PATHS_MAX)
    .optional()
    .describe('Paths of the records to restore.'),
  prefix: z
    .string()
    .min(1)
    .max(4_096)
    .optional()
    .describe('Restore all records with this path prefix, for example "schedules/".'),
};
const hasEitherPathsOrPrefix = ({ paths, prefix }: { readonly paths?: unknown; readonly prefix?: unknown }): boolean =>
  (paths === undefined) !== (prefix === undefined);
const SELECTION_ERROR = 'specify either paths or prefix';

export const PlanRecordRestoreInputSchema = z
  .strictObject(selectionFields)
  .refine(hasEitherPathsOrPrefix, SELECTION_ERROR);
export type PlanRecordRestoreInput = z.output<typeof PlanRecordRestoreInputSchema>;

/**
 * What a restore does with a record:
 * - `create`: the record does not exist in the live store
 * - `change`: the live record differs from the backup
 * - `equal`: nothing needs to be done
 * - `refused`: the record cannot be restored (see `reason`)
 *
 * Live records that are not in the backup are never modified.
 */
export const RECORD_ACTIONS = ['create', 'change', 'equal', 'refused'] as const;
export const RecordActionSchema = z.enum(RECORD_ACTIONS);

export const PlannedRecordSchema = z.object({
  path: z.string(),
  kind: z.string(),
  action: RecordActionSchema,
  /** The reason why the record cannot be restored, or null if it can. */
  reason: z.string().nullable(),
  steps: StepsSchema,
  /** Present if restoring the record gives back access that was removed after the backup. */
  warning: z.string().optional(),
  /** The fields that differ, if the action is `change`. */
  fields: z.array(z.string()),
  /** The record's modification revision in the backup, or null if the backup does not contain it. */
  snapshotRevision: RevisionSchema.nullable(),
  /**
   * The modification revision of the live record, or null if there is none. The write is conditional on this revision.
   */
  liveRevision: RevisionSchema.nullable(),
});
export type PlannedRecord = z.infer<typeof PlannedRecordSchema>;

export const RecordRestorePlanSchema = z.object({
  snapshot: RecordSourceSchema,
  /** The live store. The client must pass its `revision` when it applies the plan. */
  live: RecordSourceSchema,
  counts: z.object({ create: CountSchema, change: CountSchema, equal: CountSchema, refused: CountSchema }),
  /** All records that were selected by path. For a prefix, only the records whose action is not `equal`. */
  records: z.array(PlannedRecordSchema),
  /** The kinds under the prefix that can never be restored, each with its number of records in the backup. */
  rejectedKinds: z.array(z.object({ kind: z.string(), records: CountSchema, reason: z.string(), steps: StepsSchema })),
  /** The number of live records under the prefix that are not in the backup. These records are kept. */
  onlyLive: CountSchema,
});
export type RecordRestorePlan = z.infer<typeof RecordRestorePlanSchema>;

export const ApplyRecordRestoreInputSchema = z
  .strictObject({
    ...selectionFields,
    revision: RevisionSchema.describe(
      'The `live.revision` value from the restore plan. Records that changed after this revision are not overwritten.',
    ),
    ...CONSENT_FIELD,
  })
  .refine(hasEitherPathsOrPrefix, SELECTION_ERROR);
export type ApplyRecordRestoreInput = z.output<typeof ApplyRecordRestoreInputSchema>;

/** A record restore that was applied, completely or partially, within the last day. */
export const RecordRestoreSchema = z.object({
  id: z.string(),
  snapshot: z.string(),
  /** A description of the selection: a path, a prefix followed by "*", or a count such as "12 records". */
  selection: z.string(),
  by: z.string(),
  /** The time of the restore, in ISO 8601 format (UTC). */
  at: z.string(),
  /**
   * The number of records to write. If `written` is lower, the restore was interrupted, and the remaining records are
   * unchanged.
   */
  planned: CountSchema,
  written: CountSchema,
  /** The number of written records that an undo has reverted. */
  undone: CountSchema,
  /** The deadline for undoing the restore, or null if nothing is left to undo. */
  undoUntil: z.string().nullable(),
});
export type RecordRestore = z.infer<typeof RecordRestoreSchema>;

/**
 * The response to a completed restore. An interrupted restore returns an error instead, whose `data` contains
 * `restoreId`, `written` and `planned`.
 */
export const ApplyRecordRestoreOutputSchema = z.object({
  /** Null if there was nothing to write. */
  restore: RecordRestoreSchema.nullable(),
  /** The numbers of planned records that were not written. */
  counts: z.object({ equal: CountSchema, refused: CountSchema }),
});
export type ApplyRecordRestoreOutput = z.infer<typeof ApplyRecordRestoreOutputSchema>;

export const UndoRecordRestoreInputSchema = z.strictObject({
  id: z.string().regex(/^[0-9a-f]{32}$/),
  skipChanged: z
    .boolean()
    .default(false)
    .describe(
      'Skip records that were modified after the restore. By default, the undo fails if any record was modified.',
    ),
  ...CONSENT_FIELD,
});
export type UndoRecordRestoreInput = z.output<typeof UndoRecordRestoreInputSchema>;
export const UndoRecordRestoreOutputSchema = z.object({
  restore: RecordRestoreSchema,
  /** The paths of the records that were not reverted because they changed after the restore. */
  skipped: z.array(z.string()),
});
export type UndoRecordRestoreOutput = z.infer<typeof UndoRecordRestoreOutputSchema>;

/** The recent record restores, newest first. */
export const ListRecordRestoresOutputSchema = z.object({ restores: z.array(RecordRestoreSchema) });
export type ListRecordRestoresOutput = z.infer<typeof ListRecordRestoresOutputSchema>;
