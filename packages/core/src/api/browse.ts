/**
 * API schemas for browsing a cluster backup (`/v1/backups/{name}/…`): listing and reading its records, and comparing
 * them with the live state or with another backup.
 */
import * as z from 'zod';
import { parseSnapshotTime } from '../cluster-backups/snapshots/snapshot-name';
import { JsonSchema } from '../text/json-value';
import { SnapshotNameSchema } from './backups';
import { toForeignPath } from './foreign-keys';

const RevisionSchema = z.string().regex(/^[0-9]{1,20}$/);
const CountSchema = z.number().int().nonnegative();

/**
 * A record's key relative to Quorate's root prefix, such as "access/users/01H…". Keys of other applications have the
 * path "other:<key>".
 */
export const RecordPathSchema = z.string().min(1).max(4_096);
const PrefixSchema = z
  .string()
  .max(4_096)
  .default('')
  // Keys of other applications, such as Kubernetes, have paths like "other:/registry/…". Users may omit "other:".
  .transform((prefix) => (prefix.startsWith('/') ? toForeignPath(prefix) : prefix))
  .describe(
    'Filter by path prefix, for example "access/" or "jobs/finished/failed/". For etcd keys that do not belong to Quorate, start with a slash, as in "/registry/".',
  );
const limit = z.number().int().min(1).max(200).default(50);
const cursor = z.string().max(8_192).optional().describe('The `nextCursor` value from the previous page.');

/** One side of a comparison: an opened snapshot or the live store. */
export const RecordSourceSchema = z.object({
  /** The name of the snapshot, or "live" for the current cluster state. */
  name: z.string(),
  /** The etcd revision at which the records were read. */
  revision: RevisionSchema,
});
export type RecordSource = z.infer<typeof RecordSourceSchema>;

export const RecordKindSchema = z.object({
  /** The record kind, such as "access/users". */
  kind: z.string(),
  /** The first segment of the kind, such as "access". */
  family: z.string(),
  records: CountSchema,
  /**
   * The total size of keys and values. Null while it is still being measured, in which case the client should retry.
   */
  bytes: CountSchema.nullable(),
  /** True for the daemon's internal records, which comparisons omit by default. */
  isInternal: z.boolean(),
});
export type RecordKind = z.infer<typeof RecordKindSchema>;
export const ListRecordKindsInputSchema = z.object({ name: SnapshotNameSchema });
export const ListRecordKindsOutputSchema = z.object({ snapshot: RecordSourceSchema, kinds: z.array(RecordKindSchema) });
export type ListRecordKindsOutput = z.infer<typeof ListRecordKindsOutputSchema>;

export const RecordHeadSchema = z.object({
  path: z.string(),
  kind: z.string(),
  /** The size of the value. */
  sizeBytes: CountSchema,
  createRevision: RevisionSchema,
  modRevision: RevisionSchema,
  /** True if etcd deletes the record when its lease expires. */
  isLeased: z.boolean(),
});
export type RecordHead = z.infer<typeof RecordHeadSchema>;

export const ListRecordsInputSchema = z.object({
  name: SnapshotNameSchema,
  prefix: PrefixSchema,
  text: z.string().min(1).max(256).optional().describe('Return only records whose path contains this text.'),
  limit,
  cursor,
});
export type ListRecordsInput = z.output<typeof ListRecordsInputSchema>;
export const ListRecordsOutputSchema = z.object({
  snapshot: RecordSourceSchema,
  records: z.array(RecordHeadSchema),
  /** The number of records that were scanned for this page. */
  searched: CountSchema,
  /** Null on the last page. A short or empty page can still have a next page. */
  nextCursor: z.string().nullable(),
});
export type ListRecordsOutput = z.infer<typeof ListRecordsOutputSchema>;

export const ShowRecordInputSchema = z.object({ name: SnapshotNameSchema, path: RecordPathSchema });
export const RecordSchema = RecordHeadSchema.extend({
  /**
   * How `value` is represented. `binary` is Base64. `hidden` is a record of another application, which is shown only if
   * secrets are requested.
   */
  form: z.enum(['json', 'text', 'binary', 'hidden']),
  value: JsonSchema,
  /** The reason why this version cannot decode the record, or null if it can. */
  problem: z.string().nullable(),
  isRedacted: z.boolean(),
});
export type SnapshotRecord = z.infer<typeof RecordSchema>;
export const ShowRecordOutputSchema = z.object({ snapshot: RecordSourceSchema, record: RecordSchema });
export type ShowRecordOutput = z.infer<typeof ShowRecordOutputSchema>;

const AgainstSchema = z
  .string()
  .refine(
    (name) => name === 'live' || parseSnapshotTime(name) !== null,
    'must be "live" or a backup name of the form quorate-<UTC time>-<digits>.db',
  )
  .default('live')
  .describe('What to compare the backup with: "live" for the current cluster state, or the name of another backup.');

export const RECORD_CHANGES = ['added', 'removed', 'changed'] as const;
export const RecordChangeSchema = z.enum(RECORD_CHANGES);
export type RecordChange = z.infer<typeof RecordChangeSchema>;

export const DiffSnapshotInputSchema = z.object({
  name: SnapshotNameSchema,
  against: AgainstSchema,
  prefix: PrefixSchema,
  change: RecordChangeSchema.optional().describe('Filter by type of change.'),
  includeInternal: z
    .boolean()
    .default(false)
    .describe('Include internal records such as counters, leases and job claims.'),
  limit,
  cursor,
});
export type DiffSnapshotInput = z.output<typeof DiffSnapshotInputSchema>;
export const RecordDifferenceSchema = z.object({
  path: z.string(),
  kind: z.string(),
  change: RecordChangeSchema,
  /** The record on each side of the comparison, or null if it does not exist there. */
  before: RecordHeadSchema.nullable(),
  after: RecordHeadSchema.nullable(),
});
export type RecordDifference = z.infer<typeof RecordDifferenceSchema>;
export const DiffSnapshotOutputSchema = z.object({
  before: RecordSourceSchema,
  after: RecordSourceSchema,
  differences: z.array(RecordDifferenceSchema),
  /** The number of records that were compared for this page. */
  searched: CountSchema,
  /** Null on the last page. A short or empty page can still have a next page. */
  nextCursor: z.string().nullable(),
});
export type DiffSnapshotOutput = z.infer<typeof DiffSnapshotOutputSchema>;

export const CompareRecordInputSchema = z.object({
  name: SnapshotNameSchema,
  against: AgainstSchema,
  path: RecordPathSchema,
});
export type CompareRecordInput = z.output<typeof CompareRecordInputSchema>;
export const FieldDifferenceSchema = z.object({
  /** The dotted path of the field, such as "job.retry.attempts". Empty for the whole record. */
  field: z.string(),
  /** The value on each side of the comparison. Absent if the field does not exist there. */
  before: JsonSchema.optional(),
  after: JsonSchema.optional(),
});
export const CompareRecordOutputSchema = z.object({
  before: RecordSourceSchema,
  after: RecordSourceSchema,
  /** The record on each side of the comparison, or null if it does not exist there. */
  records: z.object({ before: RecordSchema.nullable(), after: RecordSchema.nullable() }),
  /** The fields that differ. Secret fields are listed, but their values are redacted. */
  fields: z.array(FieldDifferenceSchema),
});
export type CompareRecordOutput = z.infer<typeof CompareRecordOutputSchema>;

/** A request to search this snapshot and older ones, newest first, until one contains the record. */
export const LastSeenInputSchema = z.object({
  name: SnapshotNameSchema,
  path: RecordPathSchema,
  limit: z
    .number()
    .int()
    .min(1)
    .max(20)
    .default(5)
    .describe('Maximum number of backups to search. Opening each backup takes several seconds.'),
});
export type LastSeenInput = z.output<typeof LastSeenInputSchema>;
export const LastSeenOutputSchema = z.object({
  /** The newest searched snapshot that contains the record, or null if none does. */
  found: z.object({ name: z.string(), record: RecordHeadSchema }).nullable(),
  /**
   * The searched snapshots, newest first. `found` and `not-found` say whether the record was found. `not-local` means
   * that this replica has no copy of the snapshot, and `corrupt` that it cannot be opened.
   */
  searched: z.array(z.object({ name: z.string(), outcome: z.enum(['found', 'not-found', 'not-local', 'corrupt']) })),
  /** The next older snapshot, with which the client can continue the search, or null if there is none. */
  nextName: z.string().nullable(),
});
export type LastSeenOutput = z.infer<typeof LastSeenOutputSchema>;
