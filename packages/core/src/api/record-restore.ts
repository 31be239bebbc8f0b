/**
 * Putting single records of a snapshot back into the live store. What a plan shows is what is done: whoever applies it names the revision it was judged
 * at, and each record is written only if it is still as it was then.
 */
import { z } from 'zod';
import { SnapshotNameSchema } from './backups';
import { RecordPathSchema, SideSchema } from './browse';

const RevisionSchema = z.string().regex(/^[0-9]{1,19}$/);
const CountSchema = z.number().int().nonnegative();

/** Records that one call names by their paths. */
export const RESTORE_PATHS_MAX = 200;

const selected = {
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
const isOneOf = ({ paths, prefix }: { readonly paths?: unknown; readonly prefix?: unknown }): boolean =>
  (paths === undefined) !== (prefix === undefined);
const ONE_OF = 'specify either paths or prefix';

export const PlanRecordRestoreInputSchema = z.strictObject(selected).refine(isOneOf, ONE_OF);
export type PlanRecordRestoreInput = z.output<typeof PlanRecordRestoreInputSchema>;

/**
 * `create`: it is not there now. `change`: it is another one now. `equal`: nothing to do. `refused`: it is not put back, the reason says why.
 * What is there now and not in the snapshot is never touched.
 */
export const RECORD_ACTIONS = ['create', 'change', 'equal', 'refused'] as const;
export const RecordActionSchema = z.enum(RECORD_ACTIONS);
export type RecordAction = z.infer<typeof RecordActionSchema>;

export const PlannedRecordSchema = z.object({
  path: z.string(),
  kind: z.string(),
  action: RecordActionSchema,
  /** Why it is refused. */
  reason: z.string().nullable(),
  /** Of a record that changes: the fields that do. */
  fields: z.array(z.string()),
  /** It was last changed at; null: it is not there. */
  snapshotRevision: RevisionSchema.nullable(),
  /** The same of the live record: what it is compared with when it is written. */
  liveRevision: RevisionSchema.nullable(),
});
export type PlannedRecord = z.infer<typeof PlannedRecordSchema>;

export const RecordRestorePlanSchema = z.object({
  snapshot: SideSchema,
  /** Give its `revision` to whoever applies the plan. */
  live: SideSchema,
  counts: z.object({ create: CountSchema, change: CountSchema, equal: CountSchema, refused: CountSchema }),
  /** All that were named by path; of a prefix those that are not equal. */
  records: z.array(PlannedRecordSchema),
  /** Kinds below the prefix that are never put back, with their records in the snapshot. */
  refusedKinds: z.array(z.object({ kind: z.string(), records: CountSchema, reason: z.string() })),
  /** Records below the prefix that are there now and not in the snapshot: they stay. */
  onlyLive: CountSchema,
});
export type RecordRestorePlan = z.infer<typeof RecordRestorePlanSchema>;

export const ApplyRecordRestoreInputSchema = z
  .strictObject({
    ...selected,
    revision: RevisionSchema.describe(
      'The `live.revision` value from the restore plan. Records that changed after this revision are not overwritten.',
    ),
  })
  .refine(isOneOf, ONE_OF);
export type ApplyRecordRestoreInput = z.output<typeof ApplyRecordRestoreInputSchema>;

/** One that was carried out, at least in part, in the last day. */
export const RecordRestoreSchema = z.object({
  id: z.string(),
  snapshot: z.string(),
  /** What was named: a path, a prefix with "*" behind it, or "12 records". */
  selection: z.string(),
  by: z.string(),
  /** ISO 8601, UTC. */
  at: z.string(),
  /** Records it was to write, and those that were written; fewer: it was stopped, and the rest is as it was. */
  planned: CountSchema,
  written: CountSchema,
  /** Of those that were written: put back again by an undo. */
  undone: CountSchema,
  /** Until then it can be undone; null: there is nothing left to undo. */
  undoUntil: z.string().nullable(),
});
export type RecordRestore = z.infer<typeof RecordRestoreSchema>;

/** Of one that was stopped there is no answer but an error, whose `data` has `restoreId`, `written` and `planned`. */
export const ApplyRecordRestoreOutputSchema = z.object({
  /** Null: there was nothing to write. */
  restore: RecordRestoreSchema.nullable(),
  /** What the plan had besides: not written. */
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
});
export type UndoRecordRestoreInput = z.output<typeof UndoRecordRestoreInputSchema>;
export const UndoRecordRestoreOutputSchema = z.object({
  restore: RecordRestoreSchema,
  /** Records that somebody changed since the restore: left alone. */
  skipped: z.array(z.string()),
});
export type UndoRecordRestoreOutput = z.infer<typeof UndoRecordRestoreOutputSchema>;

/** Newest first. */
export const ListRecordRestoresOutputSchema = z.object({ restores: z.array(RecordRestoreSchema) });
export type ListRecordRestoresOutput = z.infer<typeof ListRecordRestoresOutputSchema>;
