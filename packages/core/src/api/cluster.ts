import { z } from 'zod';
import { RoleSchema } from '../access/role';
import { LinkSchema } from '../cluster/links';
import { MemberIdSchema, MemberRoleSchema, MemberSchema } from '../cluster/member';
import { ConditionSchema } from '../health/condition';
import { JoinProgressSchema } from '../join/saga';

/** Quorum arithmetic in figures and words; built by `cluster/quorum.ts`, printed by CLI and page alike. */
export const QuorumReportSchema = z.object({
  voters: z.number().int().nonnegative(),
  /** Votes needed to commit: floor(voters / 2) + 1. */
  needed: z.number().int().nonnegative(),
  reachable: z.number().int().nonnegative(),
  hasQuorum: z.boolean(),
  /** Failures survived with all voters up. */
  toleranceNominal: z.number().int().nonnegative(),
  /** Further failures survived from the present state. */
  toleranceNow: z.number().int().nonnegative(),
  /** "survives 1 more failure", "does not survive another failure", "cannot write: 2 of 3 voters are down". */
  summary: z.string(),
});
export type QuorumReport = z.infer<typeof QuorumReportSchema>;

export const ClusterStatusSchema = z.object({
  clusterId: z.string(),
  caFingerprint: z.string(),
  generation: z.number().int().positive(),
  /** The replica that answered. */
  servedBy: z.object({ memberId: MemberIdSchema, name: z.string(), role: MemberRoleSchema }),
  leaderId: MemberIdSchema.nullable(),
  raftTerm: z.string(),
  quorum: QuorumReportSchema,
  members: z.array(MemberSchema),
  /** Id of the newest event that the answering replica knows of: when it changes, lists that show what happened are out of date. */
  lastEventId: z.string().nullable().default(null),
  /** The address of the cluster, and the name of the replica that is active; absent where this one is configured with none. */
  virtualIp: z.object({ addresses: z.array(z.string()), active: z.string().nullable() }).optional(),
  /** Raft links, one per pair of members. */
  links: z.array(LinkSchema).default([]),
  /** Joins that are under way, those still waiting in the queue included. */
  joins: z.array(JoinProgressSchema),
  healthChecks: z.array(ConditionSchema),
  /** The least role that may let hosts in: `membership.admission_role`. */
  admissionRole: RoleSchema.default('admin'),
  /** Replica listeners, for --cp-url and invitations. */
  replicaUrls: z.array(z.string()),
  /** ISO 8601, UTC. */
  observedAt: z.string(),
});
export type ClusterStatus = z.infer<typeof ClusterStatusSchema>;

export const MemberListSchema = z.object({ members: z.array(MemberSchema), quorum: QuorumReportSchema });
export type MemberList = z.infer<typeof MemberListSchema>;

export const RemovalPreviewSchema = z.object({
  member: MemberSchema,
  before: QuorumReportSchema,
  after: QuorumReportSchema,
  /** `safe`: goes; `unsafe`: goes with force; `refused`: never. */
  verdict: z.enum(['safe', 'unsafe', 'refused']),
  /** What will be true afterwards, one sentence each. */
  consequences: z.array(z.string()),
});
export type RemovalPreview = z.infer<typeof RemovalPreviewSchema>;

export const RemoveMemberInputSchema = z.object({
  id: MemberIdSchema.describe('Member ID, as shown in the member list.'),
  force: z
    .boolean()
    .default(false)
    .describe('Remove the member even if this reduces failure tolerance to an unsafe level.'),
});
export const RemoveMemberOutputSchema = z.object({
  removedId: MemberIdSchema,
  before: QuorumReportSchema,
  after: QuorumReportSchema,
  /** How many certificates ended with it; 0: none of them was known. Null: the others end them, within moments. */
  revokedCertificates: z.number().int().nonnegative().nullable().default(null),
});

const NamedMemberSchema = z.object({ id: MemberIdSchema, name: z.string() });

/** Who leads, who could, and what handing leadership over would mean. */
export const LeadershipPreviewSchema = z.object({
  /** Null while there is no leader. */
  leader: NamedMemberSchema.nullable(),
  /** Who would lead afterwards: the member that was named, else the best one; null when leadership cannot be handed over. */
  successor: NamedMemberSchema.nullable(),
  /** Why it cannot be handed over; null when it can. */
  reason: z.string().nullable(),
  /** Every member but the leader; `reason` says why it cannot lead, null when it can. Best successor first. */
  candidates: z.array(
    NamedMemberSchema.extend({ lagEntries: z.number().int().nonnegative().nullable(), reason: z.string().nullable() }),
  ),
  /** Handing leadership over leaves it as it is. */
  quorum: QuorumReportSchema,
  /** What will be true afterwards, one sentence each. */
  consequences: z.array(z.string()),
});
export type LeadershipPreview = z.infer<typeof LeadershipPreviewSchema>;

export const TransferLeadershipInputSchema = z.object({
  to: MemberIdSchema.optional().describe(
    'Member ID of the new leader. Default: the voter with the least replication lag.',
  ),
});
export const TransferLeadershipOutputSchema = z.object({
  leaderId: MemberIdSchema,
  name: z.string(),
  /** Milliseconds from the wish to the leader's confirmation; 0 when it led already. */
  tookMs: z.number().nonnegative(),
});
export type TransferLeadershipOutput = z.infer<typeof TransferLeadershipOutputSchema>;

/** `POST /v1/cluster/take-over`: this cluster takes the place of the one that its data are from. */
export const TakeOverOutputSchema = z.object({
  /** False: it was not held, and nothing has changed. */
  wasSuspended: z.boolean(),
});
export type TakeOverOutput = z.infer<typeof TakeOverOutputSchema>;

export const PromoteMemberInputSchema = z.object({ id: RemoveMemberInputSchema.shape.id });
export const PromoteMemberOutputSchema = z.object({
  promotedId: MemberIdSchema,
  name: z.string(),
  /** True when it had a vote already and nothing was changed. */
  wasVoter: z.boolean(),
  before: QuorumReportSchema,
  after: QuorumReportSchema,
});
export type PromoteMemberOutput = z.infer<typeof PromoteMemberOutputSchema>;

export const RebuildMemberInputSchema = z.object({ id: RemoveMemberInputSchema.shape.id });
export const RebuildMemberOutputSchema = z.object({
  name: z.string(),
  removedId: MemberIdSchema,
  /** Public id of the token it joins with: GET /v1/cluster/replicas/{tokenId} tells how far it is. */
  tokenId: z.string(),
});
export type RebuildMemberOutput = z.infer<typeof RebuildMemberOutputSchema>;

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
 * - `leads`: the leader, or the only one that can be
 * - `follows`: a voter in direct contact with whoever leads
 * - `undecided`: it works or not, depending on who is elected
 * - `copies`: a learner in direct contact with whoever leads
 * - `alone`: up, but without a leader
 * - `down`
 */
export const OUTLOOKS = ['leads', 'follows', 'undecided', 'copies', 'alone', 'down'] as const;
export const ReplicaOutlookSchema = z.object({
  id: MemberIdSchema,
  name: z.string(),
  outlook: z.enum(OUTLOOKS),
  /** What the replica can still do, in one sentence. */
  ability: z.string(),
  /** What a program that is connected to this replica sees, in one sentence. */
  client: z.string(),
});
export type ReplicaOutlook = z.infer<typeof ReplicaOutlookSchema>;

/** Members that are up and can reach each other, directly or through others. */
export const SimulatedGroupSchema = z.object({
  memberIds: z.array(MemberIdSchema),
  /** Voters among them. */
  voters: z.number().int().nonnegative(),
  /** True for the one group in which somebody can lead. */
  hasQuorum: z.boolean(),
});
export type SimulatedGroup = z.infer<typeof SimulatedGroupSchema>;

export const SimulateOutputSchema = z.object({
  down: z.array(NamedMemberSchema),
  /** Links that are cut, those that are cut already included. */
  cut: z.array(z.object({ from: NamedMemberSchema, to: NamedMemberSchema })),
  now: QuorumReportSchema,
  then: QuorumReportSchema,
  /** The largest first. */
  groups: z.array(SimulatedGroupSchema),
  /** Every member, those that are down included. */
  replicas: z.array(ReplicaOutlookSchema),
  /** What each surviving replica could still do, in words. */
  consequences: z.array(z.string()),
});
export type SimulateOutput = z.infer<typeof SimulateOutputSchema>;
