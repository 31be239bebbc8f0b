/** The schemas of the quorum report, the previews of membership changes, and failure simulations. */

import * as z from 'zod';
import { MemberIdSchema, MemberSchema } from './member';

/**
 * The state of the quorum, in numbers and as text. `cluster/quorum.ts` builds it, and the CLI and the dashboard display
 * it.
 */
export const QuorumReportSchema = z.object({
  voters: z.number().int().nonnegative(),
  /** The number of votes needed to commit a write: floor(voters / 2) + 1. */
  needed: z.number().int().nonnegative(),
  reachable: z.number().int().nonnegative(),
  hasQuorum: z.boolean(),
  /** Present if the responding replica reaches no other voter, and the others may have a quorum without it. */
  isIsolated: z.boolean().optional(),
  /** The number of failures that the cluster tolerates when all voters are up. */
  toleranceNominal: z.number().int().nonnegative(),
  /** The number of additional failures that the cluster tolerates now. */
  toleranceNow: z.number().int().nonnegative(),
  /** A human-readable summary of the failure tolerance or of the loss of quorum. */
  summary: z.string(),
});
export type QuorumReport = z.infer<typeof QuorumReportSchema>;

export const RemovalPreviewSchema = z.object({
  member: MemberSchema,
  before: QuorumReportSchema,
  after: QuorumReportSchema,
  /** A `safe` removal is allowed, an `unsafe` one requires `force`, and a `refused` one is never allowed. */
  verdict: z.enum(['safe', 'unsafe', 'refused']),
  /** The effects of the removal, one sentence each. */
  consequences: z.array(z.string()),
});
export type RemovalPreview = z.infer<typeof RemovalPreviewSchema>;

const NamedMemberSchema = z.object({ id: MemberIdSchema, name: z.string() });

/** The current leader, the candidates, and the effects of a leadership transfer. */
export const LeadershipPreviewSchema = z.object({
  /** Null while there is no leader. */
  leader: NamedMemberSchema.nullable(),
  /**
   * The new leader: the requested member, or otherwise the best candidate. Null if leadership cannot be transferred.
   */
  successor: NamedMemberSchema.nullable(),
  /** The reason why leadership cannot be transferred, or null if it can. */
  reason: z.string().nullable(),
  /**
   * Every member except the leader, best candidate first. `reason` explains why a member cannot lead, and is null if it
   * can.
   */
  candidates: z.array(
    NamedMemberSchema.extend({ lagEntries: z.number().int().nonnegative().nullable(), reason: z.string().nullable() }),
  ),
  /** The current quorum, which a leadership transfer does not change. */
  quorum: QuorumReportSchema,
  /** The effects of the transfer, one sentence each. */
  consequences: z.array(z.string()),
});
export type LeadershipPreview = z.infer<typeof LeadershipPreviewSchema>;

export const SimulateInputSchema = z.object({
  down: z.array(z.string().max(64)).max(32).default([]).describe('IDs or names of the members to simulate as down.'),
  links: z
    .array(z.string().max(140))
    .max(128)
    .default([])
    .describe(
      'Raft links to simulate as down. Write each link as two IDs or names joined by a hyphen, for example "quorate-0-quorate-1".',
    ),
});
export type SimulateInput = z.infer<typeof SimulateInputSchema>;

/**
 * The state of a replica after a simulated failure:
 * - `leader`: the leader, or the only member that can become the leader
 * - `follower`: a voter that is directly connected to the leader
 * - `undecided`: works or fails, depending on which member is elected
 * - `learner`: a learner that is directly connected to the leader
 * - `no-leader`: up, but without a leader
 * - `down`: not running
 */
export const PREDICTED_STATES = ['leader', 'follower', 'undecided', 'learner', 'no-leader', 'down'] as const;
export const ReplicaPredictionSchema = z.object({
  id: MemberIdSchema,
  name: z.string(),
  prediction: z.enum(PREDICTED_STATES),
  /** One sentence that describes what the replica can still do. */
  capability: z.string(),
  /** One sentence that describes what a client of this replica experiences. */
  client: z.string(),
});
export type ReplicaPrediction = z.infer<typeof ReplicaPredictionSchema>;

/** A group of members that are up and can reach each other, directly or through other members. */
export const SimulatedGroupSchema = z.object({
  memberIds: z.array(MemberIdSchema),
  /** The number of voters in the group. */
  voters: z.number().int().nonnegative(),
  /** True if the group can elect a leader. At most one group can. */
  hasQuorum: z.boolean(),
});
export type SimulatedGroup = z.infer<typeof SimulatedGroupSchema>;

export const SimulateOutputSchema = z.object({
  down: z.array(NamedMemberSchema),
  /** The links that are down, including those that were already down before the simulation. */
  cut: z.array(z.object({ from: NamedMemberSchema, to: NamedMemberSchema })),
  now: QuorumReportSchema,
  then: QuorumReportSchema,
  /** The connected groups, largest first. */
  groups: z.array(SimulatedGroupSchema),
  /** Every member, including those that are down. */
  replicas: z.array(ReplicaPredictionSchema),
  /** Sentences that describe what the surviving replicas could still do. */
  consequences: z.array(z.string()),
});
export type SimulateOutput = z.infer<typeof SimulateOutputSchema>;
