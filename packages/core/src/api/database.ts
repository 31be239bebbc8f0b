/** API schemas for the etcd database: its size, and the records that use the space. */

import * as z from 'zod';
import { MemberIdSchema } from '../cluster/member';

/** The usage of a group of records that share a key prefix. */
export const KeyFamilySchema = z.object({
  /**
   * The prefix relative to Quorate's root, such as `jobs/log` or `events`. Prefixes of other applications start with
   * "/".
   */
  name: z.string(),
  keys: z.number().int().nonnegative(),
  /** The total size of the keys and their latest values. Older revisions are not counted. */
  bytes: z.number().int().nonnegative(),
});
export type KeyFamily = z.infer<typeof KeyFamilySchema>;

/** The use of the budget for one kind of data that grows with traffic. */
const BudgetUsageSchema = z.object({
  name: z.enum(['jobBacklog', 'jobHistory', 'idempotency', 'audit', 'dataAudit', 'events']),
  limitBytes: z.number().int().nonnegative(),
  usedBytes: z.number().int().nonnegative(),
  /** The number of jobs, entries or records. */
  count: z.number().int().nonnegative(),
  /** How far back the history reaches. Null if it is empty, and for data that is not a history. */
  oldestAt: z.string().nullable(),
});
export type BudgetUsage = z.infer<typeof BudgetUsageSchema>;

export const BUDGET_TITLES = {
  jobBacklog: 'Unfinished jobs',
  jobHistory: 'Finished jobs and logs',
  idempotency: 'Idempotency records',
  audit: 'Audit log',
  dataAudit: 'Audit log of jobs and keys',
  events: 'Events',
} satisfies Record<BudgetUsage['name'], string>;

/** `GET /v1/cluster/database`: the space usage of the database. */
export const DatabaseUsageSchema = z.object({
  /** The replica that measured the usage. */
  replica: z.string(),
  quotaBytes: z.number().int(),
  /** The size of the database file of each reachable member. */
  members: z.array(z.object({ id: MemberIdSchema, name: z.string(), sizeBytes: z.number().int().nullable() })),
  /**
   * The space in use on the measuring member. This is an upper bound for its size after compaction and defragmentation.
   */
  inUseBytes: z.number().int().nullable(),
  /** The part of `inUseBytes` that old revisions and etcd's overhead take. Null until all records have been counted. */
  oldRevisionBytes: z.number().int().nullable(),
  /** The unused space in the measuring member's file, which etcd fills before the file grows. */
  freePageBytes: z.number().int().nullable(),
  /** The part of the quota that users' jobs and keys cannot use. */
  reservedBytes: z.number().int(),
  budgets: z.array(BudgetUsageSchema),
  /**
   * The time until the quota is reached at the growth rate of the last day. Null if the database is not growing,
   * there is too little data, or compaction and eviction keep it small enough.
   */
  fullInMs: z.number().nonnegative().nullable(),
  /** True while the cluster rejects writes because a member has reached its quota. */
  isFull: z.boolean(),
  /** The usage by key prefix, largest first. */
  families: z.array(KeyFamilySchema),
  /** False if only some of the records have been counted so far. Counting continues in the background. */
  isComplete: z.boolean(),
  /** The time since counting started. A large database is not recounted for each request. */
  countedAgoMs: z.number().nonnegative(),
});
export type DatabaseUsage = z.infer<typeof DatabaseUsageSchema>;
