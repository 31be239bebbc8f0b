/** API schemas for the etcd database: its size, the records that use the space, and defragmentation. */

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

export const DEFRAGMENT_STEP_PHASES = ['waiting', 'running', 'done', 'skipped', 'failed'] as const;
const DefragmentStepSchema = z.object({
  action: z.enum(['compact', 'defragment', 'disarm']),
  /** The member that is defragmented, or null for a cluster-wide step. */
  member: z.string().nullable(),
  phase: z.enum(DEFRAGMENT_STEP_PHASES),
  /** The result of the step, or the reason why it was skipped or failed. Empty until the step has finished. */
  message: z.string().max(500),
  bytesBefore: z.number().int().nullable(),
  bytesAfter: z.number().int().nullable(),
});
export type DefragmentStep = z.infer<typeof DefragmentStepSchema>;

/** The response of `POST` and `GET /v1/cluster/database/defragment`. Replicas also report it to each other. */
export const DefragmentStatusSchema = z.object({
  /** `none` means that no reachable replica has run a defragmentation since it started. */
  phase: z.enum(['none', 'running', 'done', 'failed']),
  /** The replica that coordinates the defragmentation. Empty if the phase is `none`. */
  replica: z.string(),
  startedAt: z.string().nullable(),
  endedAt: z.string().nullable(),
  steps: z.array(DefragmentStepSchema).max(64),
  /** The error if the defragmentation failed, otherwise null. */
  error: z.object({ code: z.string(), message: z.string(), hint: z.string() }).nullable(),
});
export type DefragmentStatus = z.infer<typeof DefragmentStatusSchema>;
