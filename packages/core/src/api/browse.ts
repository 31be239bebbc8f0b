/** What lies in a snapshot: its records by kind, one by one, and what is different now or in another snapshot. `/v1/backups/{name}/…`. */
import { z } from 'zod';
import { snapshotTimeOf } from '../backup/snapshot-name';
import { otherPath } from '../browse/kinds';
import { SnapshotNameSchema } from './backups';
import { JsonSchema } from './json';

const RevisionSchema = z.string().regex(/^[0-9]{1,20}$/);
const CountSchema = z.number().int().nonnegative();

/** "access/users/01H…": the key below the root of Quorate; "other:<key>" for keys of others. */
export const RecordPathSchema = z.string().min(1).max(4_096);
const PrefixSchema = z
  .string()
  .max(4_096)
  .default('')
  // Keys of others, as Kubernetes has them, are named "other:/registry/…": whoever leaves that out means the same.
  .transform((prefix) => (prefix.startsWith('/') ? otherPath(prefix) : prefix))
  .describe(
    'Filter by path prefix, for example "access/" or "jobs/over/failed/". For etcd keys that do not belong to Quorate, start with a slash, as in "/registry/".',
  );
const limit = z.number().int().min(1).max(200).default(50);
const cursor = z.string().max(8_192).optional().describe('The `nextCursor` value from the previous page.');

/** A snapshot that is open, or the live store. */
export const SideSchema = z.object({
  /** Of the snapshot; "live": the store as it is. */
  name: z.string(),
  /** What is shown is as of this one. */
  revision: RevisionSchema,
});
export type Side = z.infer<typeof SideSchema>;

export const RecordKindSchema = z.object({
  /** "access/users". */
  kind: z.string(),
  /** Its first part: "access". */
  family: z.string(),
  records: CountSchema,
  /** Of keys and values together; null: still being measured, ask again. */
  bytes: CountSchema.nullable(),
  /** Kept by the daemon for itself: left out of comparisons unless asked for. */
  isInternal: z.boolean(),
});
export type RecordKind = z.infer<typeof RecordKindSchema>;
export const ListRecordKindsInputSchema = z.object({ name: SnapshotNameSchema });
export const ListRecordKindsOutputSchema = z.object({ snapshot: SideSchema, kinds: z.array(RecordKindSchema) });
export type ListRecordKindsOutput = z.infer<typeof ListRecordKindsOutputSchema>;

export const RecordHeadSchema = z.object({
  path: z.string(),
  kind: z.string(),
  /** Of the value. */
  sizeBytes: CountSchema,
  createRevision: RevisionSchema,
  modRevision: RevisionSchema,
  /** It goes away by itself when its lease ends. */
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
  snapshot: SideSchema,
  records: z.array(RecordHeadSchema),
  /** How many were looked at for this page. */
  searched: CountSchema,
  /** Null: there are no more. A page may be short, or empty, and still have a next one. */
  nextCursor: z.string().nullable(),
});
export type ListRecordsOutput = z.infer<typeof ListRecordsOutputSchema>;

export const ShowRecordInputSchema = z.object({ name: SnapshotNameSchema, path: RecordPathSchema });
export const RecordSchema = RecordHeadSchema.extend({
  /** `hidden`: of somebody else, shown only with its secrets. `binary`: base64. */
  form: z.enum(['json', 'text', 'binary', 'hidden']),
  value: JsonSchema,
  /** Why this version cannot read it; null: it can. */
  problem: z.string().nullable(),
  isRedacted: z.boolean(),
});
export type SnapshotRecord = z.infer<typeof RecordSchema>;
export const ShowRecordOutputSchema = z.object({ snapshot: SideSchema, record: RecordSchema });
export type ShowRecordOutput = z.infer<typeof ShowRecordOutputSchema>;

const AgainstSchema = z
  .string()
  .refine(
    (name) => name === 'live' || snapshotTimeOf(name) !== null,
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
  /** Null: it is not there. */
  before: RecordHeadSchema.nullable(),
  after: RecordHeadSchema.nullable(),
});
export type RecordDifference = z.infer<typeof RecordDifferenceSchema>;
export const DiffSnapshotOutputSchema = z.object({
  before: SideSchema,
  after: SideSchema,
  differences: z.array(RecordDifferenceSchema),
  /** How many records were compared for this page. */
  searched: CountSchema,
  /** Null: there are no more. A page may be short, or empty, and still have a next one. */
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
  /** "job.retry.attempts"; empty: the record as a whole. */
  field: z.string(),
  /** Absent: the field is not there. */
  before: JsonSchema.optional(),
  after: JsonSchema.optional(),
});
export const CompareRecordOutputSchema = z.object({
  before: SideSchema,
  after: SideSchema,
  /** Null: it is not there. */
  records: z.object({ before: RecordSchema.nullable(), after: RecordSchema.nullable() }),
  /** What differs; secrets that differ are named, not shown. */
  fields: z.array(FieldDifferenceSchema),
});
export type CompareRecordOutput = z.infer<typeof CompareRecordOutputSchema>;

/** Searches this snapshot and older ones, newest first, until one has the record. */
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
  /** The newest of them that has it; null: none of those that were searched. */
  found: z.object({ name: z.string(), record: RecordHeadSchema }).nullable(),
  /** Newest first. `elsewhere`: no copy on the replica that was asked. `broken`: it does not open. */
  searched: z.array(z.object({ name: z.string(), outcome: z.enum(['there', 'not-there', 'elsewhere', 'broken']) })),
  /** The next older snapshot, to go on with; null: there is none. */
  nextName: z.string().nullable(),
});
export type LastSeenOutput = z.infer<typeof LastSeenOutputSchema>;
