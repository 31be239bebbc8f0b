/** API schemas for the etcd database: its size, and the records that use the space. */

import { z } from 'zod';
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
  /**
   * The time until the quota is reached at the growth rate of the last day. Null if the database is not growing or
   * there is too little data.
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
