// The phases of a join, and the schemas for its preflight checks and progress.

import * as z from 'zod';
import { CheckSchema } from '../plans/check';

/**
 * The phases of a join, in order. See apps/daemon/src/modules/cluster/join/DESIGN.md.
 * - `reserved`: a place is reserved for the joiner. The token is unused, and the record expires with its lease.
 * - `checked`: the checks on both sides passed. Once `admittedAtMs` is set, the token is used and the learner is being
 *   added.
 * - `learner-added`: etcd lists the learner, and certificates are issued.
 * - `started`: the joiner's etcd is running.
 * - `catching-up`: the learner is copying the Raft log.
 * - `promoted`: the join succeeded.
 * - `undone`: the join was rolled back. The learner was removed and the token use was refunded.
 */
export const JOIN_PHASES = [
  'reserved',
  'checked',
  'learner-added',
  'started',
  'catching-up',
  'promoted',
  'undone',
] as const;
export const JoinPhaseSchema = z.enum(JOIN_PHASES);
export type JoinPhase = z.infer<typeof JoinPhaseSchema>;

/**
 * Returns the phases after `from`, up to and including `to`. A join can pass several phases between two reports.
 * Returns an empty list for a rollback.
 */
export const phasesPassed = (from: JoinPhase, to: JoinPhase): readonly JoinPhase[] =>
  to === 'undone' ? [] : JOIN_PHASES.slice(JOIN_PHASES.indexOf(from) + 1, JOIN_PHASES.indexOf(to) + 1);

/** Returns true while the join has neither succeeded nor been rolled back. */
export const isJoinLive = (phase: JoinPhase): boolean => phase !== 'promoted' && phase !== 'undone';

/** A random 128-bit ID in hex. The joiner generates it once and sends it in every step, which makes retries safe. */
export const JoinIdSchema = z.string().regex(/^[0-9a-f]{32}$/, 'a join ID must be 32 hex digits');

/** The preflight checks. The joiner and the cluster each report their own. */
export const CHECK_IDS = [
  'token',
  'cluster-token',
  'name',
  'peer-url',
  'voters',
  'versions',
  'architecture',
  'timers',
  'clock',
  'round-trip',
  'fsync',
  'free-space',
  'local-data',
  'listen-peer',
  'listen-replica',
  'dial-peer',
  'dial-back-peer',
  'dial-back-replica',
  'queue',
] as const;
export const CheckIdSchema = z.enum(CHECK_IDS);
export type CheckId = z.infer<typeof CheckIdSchema>;

export const JoinCheckSchema = CheckSchema.omit({ host: true }).extend({
  id: CheckIdSchema,
  /** The side that ran the check. */
  side: z.enum(['joiner', 'cluster']),
  /** The `ErrorCode` of a failed check, or null if the check did not fail. */
  code: z.string().nullable(),
});
export type JoinCheck = z.infer<typeof JoinCheckSchema>;

/** A join in progress, as the API, the CLI and the dashboard show it. */
export const JoinProgressSchema = z.object({
  joinId: JoinIdSchema,
  name: z.string(),
  peerUrl: z.string(),
  phase: JoinPhaseSchema,
  /** True if the replica joins as a standby. */
  standby: z.boolean().optional(),
  /** The member ID in hex, once the learner has been added. */
  memberId: z.string().nullable(),
  /** The position in the join queue, where 1 is next. Null if the join is not queued. */
  queuePosition: z.number().int().positive().nullable(),
  /** The percentage of the leader's log that the learner has applied, or null if unknown. */
  percent: z.number().min(0).max(100).nullable(),
  etaSeconds: z.number().nonnegative().nullable(),
  /** The reason why the join makes no progress, or null while it does. */
  stallReason: z.string().nullable(),
  /** The public ID of the join token. */
  tokenId: z.string(),
  /** The results of the cluster's preflight checks. The joining host prints its own results. */
  checks: z.array(JoinCheckSchema).optional(),
  /** When the join started, in ISO 8601 (UTC). */
  startedAt: z.string(),
  updatedAt: z.string(),
});
export type JoinProgress = z.infer<typeof JoinProgressSchema>;
