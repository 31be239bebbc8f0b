/** The database of the cluster: how full it is, what fills it, and getting it back when it is full. */

import { z } from 'zod';
import { MemberIdSchema } from '../cluster/member';
import { currentErrorCode } from '../versions/legacy-names';

/** Records that belong together, by the beginning of their keys. */
export const KeyFamilySchema = z.object({
  /** `jobs/log`, `events` …: below the root of Quorate. What is not Quorate's begins with "/". */
  name: z.string(),
  keys: z.number().int().nonnegative(),
  /** Of keys and newest values; the history of a key is not counted. */
  bytes: z.number().int().nonnegative(),
});
export type KeyFamily = z.infer<typeof KeyFamilySchema>;

/** `GET /v1/cluster/database` */
export const DatabaseUsageSchema = z.object({
  /** The replica that looked. */
  replica: z.string(),
  quotaBytes: z.number().int(),
  /** Size of the file of each member that is heard of. */
  members: z.array(z.object({ id: MemberIdSchema, name: z.string(), sizeBytes: z.number().int().nullable() })),
  /** Of the member that looked: what a compaction and a defragmentation would leave is at most this. */
  inUseBytes: z.number().int().nullable(),
  /** Milliseconds until the quota is reached if it goes on as in the last day; null: it does not grow, or too little is known. */
  fullInMs: z.number().nonnegative().nullable(),
  /** True while the cluster refuses writes because a member has reached its quota. */
  isFull: z.boolean(),
  /** The largest first. */
  families: z.array(KeyFamilySchema),
  /** False: the records were so many that only a part of them is counted yet; the counting goes on. */
  isComplete: z.boolean(),
  /** Milliseconds since the counting of the records began: a large database is not counted anew for each call. A replica of 0.3.0 or older does not say. */
  countedAgoMs: z.number().nonnegative().optional(),
});
export type DatabaseUsage = z.infer<typeof DatabaseUsageSchema>;

export const RECLAIM_STEP_PHASES = ['waiting', 'running', 'done', 'skipped', 'failed'] as const;
export const ReclaimStepSchema = z.object({
  what: z.enum(['compact', 'defragment', 'disarm']),
  /** Whose database is defragmented; null for what all members do together. */
  member: z.string().nullable(),
  phase: z.enum(RECLAIM_STEP_PHASES),
  /** Why it was skipped or failed, or what it did; empty before. */
  words: z.string().max(500),
  bytesBefore: z.number().int().nullable(),
  bytesAfter: z.number().int().nullable(),
});
export type ReclaimStep = z.infer<typeof ReclaimStepSchema>;

/** The state of a defragmentation as replicas exchange it, with the field names of 0.3.2. */
export const ReclaimStateSchema = z.object({
  /** `none`: no replica that is heard of has done it since it started. */
  phase: z.enum(['none', 'running', 'done', 'failed']),
  /** The replica that does it; empty with `none`. */
  replica: z.string(),
  startedAt: z.string().nullable(),
  endedAt: z.string().nullable(),
  steps: z.array(ReclaimStepSchema).max(64),
  /** Why it failed; null otherwise. */
  error: z.object({ code: z.string().overwrite(currentErrorCode), message: z.string(), hint: z.string() }).nullable(),
});
export type ReclaimState = z.infer<typeof ReclaimStateSchema>;

const DefragmentStepSchema = ReclaimStepSchema.omit({ what: true, words: true }).extend({
  action: ReclaimStepSchema.shape.what,
  message: ReclaimStepSchema.shape.words,
});
export type DefragmentStep = z.infer<typeof DefragmentStepSchema>;

/** `POST` and `GET /v1/cluster/database/defragment` */
export const DefragmentStatusSchema = ReclaimStateSchema.extend({ steps: z.array(DefragmentStepSchema).max(64) });
export type DefragmentStatus = z.infer<typeof DefragmentStatusSchema>;

/** Converts the state that replicas exchange to the form that the API returns. */
export const toDefragmentStatus = (state: ReclaimState): DefragmentStatus => ({
  ...state,
  steps: state.steps.map(({ what, words, ...step }) => ({ ...step, action: what, message: words })),
});

/** What a replica tells another one that asked it to defragment its member. */
export const DefragmentedSchema = z.object({
  bytesBefore: z.number().int(),
  bytesAfter: z.number().int(),
  tookMs: z.number(),
});
export type Defragmented = z.infer<typeof DefragmentedSchema>;
