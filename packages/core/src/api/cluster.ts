// API schemas for cluster status and membership: removing, promoting and rebuilding members, and transferring
// leadership.

import * as z from 'zod';
import { RoleSchema } from '../access/role';
import { JoinProgressSchema } from '../cluster/join-saga';
import { LinkSchema } from '../cluster/links';
import { MemberIdSchema, MemberRoleSchema, MemberSchema } from '../cluster/member';
import { QuorumReportSchema } from '../cluster/reports';
import { HealthCheckSchema } from '../health/health-check';
import { IncidentSchema } from './incidents';
import { SessionReplicaSchema } from './session';

export const ClusterStatusSchema = z.object({
  clusterId: z.string(),
  caFingerprint: z.string(),
  generation: z.number().int().positive(),
  /** The replica that handled the request. */
  servedBy: z.object({ memberId: MemberIdSchema, name: z.string(), role: MemberRoleSchema }),
  leaderId: MemberIdSchema.nullable(),
  raftTerm: z.string(),
  quorum: QuorumReportSchema,
  members: z.array(MemberSchema),
  /** The replicas for failover. Present only for a caller with the member role, for whom `members` is empty. */
  replicas: z.array(SessionReplicaSchema).optional(),
  /**
   * The ID of the newest event that the responding replica knows. When it changes, clients must reload their event
   * lists.
   */
  lastEventId: z.string().nullable().default(null),
  /**
   * The virtual IP addresses and the name of the replica that holds them. Absent if this replica has no virtual IP
   * configured.
   */
  virtualIp: z.object({ addresses: z.array(z.string()), active: z.string().nullable() }).optional(),
  /** The Raft links, one for each pair of members. */
  links: z.array(LinkSchema).default([]),
  /** The joins in progress, including those that are still queued. */
  joins: z.array(JoinProgressSchema),
  /** The open incidents, the most severe first. Every failing check that is not advice belongs to one after a short delay. */
  incidents: z.array(IncidentSchema).default([]),
  healthChecks: z.array(HealthCheckSchema),
  /** The minimum role required to add hosts to the cluster (`membership.admission_role`). */
  admissionRole: RoleSchema.default('admin'),
  /** The URLs of the replica listeners, for --cp-url and invitations. */
  replicaUrls: z.array(z.string()),
  /** The time of the observation, in ISO 8601 format (UTC). */
  observedAt: z.string(),
});
export type ClusterStatus = z.infer<typeof ClusterStatusSchema>;

export const MemberListSchema = z.object({ members: z.array(MemberSchema), quorum: QuorumReportSchema });
export type MemberList = z.infer<typeof MemberListSchema>;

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
  /**
   * The number of certificates revoked with the member, which is 0 if none was known. Null if the other replicas will
   * revoke them shortly.
   */
  revokedCertificates: z.number().int().nonnegative().nullable().default(null),
});

export const TransferLeadershipInputSchema = z.object({
  to: MemberIdSchema.optional().describe(
    'Member ID of the new leader. Default: the voter with the least replication lag.',
  ),
});
export const TransferLeadershipOutputSchema = z.object({
  leaderId: MemberIdSchema,
  name: z.string(),
  /** The time from the request until the new leader was confirmed, or 0 if the member was already the leader. */
  tookMs: z.number().nonnegative(),
});
export type TransferLeadershipOutput = z.infer<typeof TransferLeadershipOutputSchema>;

/** `POST /v1/cluster/take-over`: makes this suspended cluster replace the cluster from which its data came. */
export const TakeOverOutputSchema = z.object({
  /** False if the cluster was not suspended, so that nothing changed. */
  wasSuspended: z.boolean(),
});

export const PromoteMemberInputSchema = z.object({ id: RemoveMemberInputSchema.shape.id });
export const PromoteMemberOutputSchema = z.object({
  promotedId: MemberIdSchema,
  name: z.string(),
  /** True if the member was already a voter, so that nothing changed. */
  wasVoter: z.boolean(),
  before: QuorumReportSchema,
  after: QuorumReportSchema,
});
export type PromoteMemberOutput = z.infer<typeof PromoteMemberOutputSchema>;

export const RebuildMemberInputSchema = z.object({ id: RemoveMemberInputSchema.shape.id });
export const RebuildMemberOutputSchema = z.object({
  name: z.string(),
  removedId: MemberIdSchema,
  /** The ID of the token with which the replica rejoins. `GET /v1/cluster/replicas/{tokenId}` reports the progress. */
  tokenId: z.string(),
});
export type RebuildMemberOutput = z.infer<typeof RebuildMemberOutputSchema>;
