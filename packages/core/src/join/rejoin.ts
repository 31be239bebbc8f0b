/**
 * The messages and the decision rules for a rejoin. A replica automatically requests to rejoin if it was removed, if
 * the cluster was recovered or restored without it, or if its data is corrupt. It rejoins as a learner with an empty
 * database.
 */
import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';

/**
 * `automatic`: admit a replica that left within the last day. `approval`: wait for an administrator. `never`: reject
 * the request.
 */
export const REJOIN_POLICIES = ['automatic', 'approval', 'never'] as const;
export type RejoinPolicy = (typeof REJOIN_POLICIES)[number];

/** After this long, a rejoin needs approval, because the reason for the replica's absence may have been forgotten. */
export const AUTOMATIC_WITHIN_MS = 24 * 3_600_000;

/**
 * `removed`: the member was removed. `fenced`: the cluster has moved to a newer generation. `corrupt`: the replica's
 * data is corrupt.
 */
export const REJOIN_REASONS = ['removed', 'fenced', 'corrupt'] as const;
export type RejoinReason = (typeof REJOIN_REASONS)[number];

/** The body of `POST /v1/replica/rejoin`. The replica authenticates with its old certificate, from any generation. */
export const RejoinRequestSchema = z.object({
  reason: z.enum(REJOIN_REASONS),
  /** True if the replica was a standby and should remain one. Restored cluster data may not record this. */
  standby: z.boolean().optional(),
});
export type RejoinRequest = z.infer<typeof RejoinRequestSchema>;

/** What an admitted replica needs to join: a join token, the replica listener URLs and the CA fingerprint. */
const TicketSchema = z.object({
  token: z.string().min(1).max(256),
  tokenId: z.string().max(64),
  cpUrls: z.array(z.string().max(256)).min(1).max(32),
  caFingerprint: z.string().max(160),
});
export type RejoinTicket = z.infer<typeof TicketSchema>;

export const RejoinResponseSchema = z.discriminatedUnion('verdict', [
  z.object({ verdict: z.literal('admitted'), ticket: TicketSchema }),
  z.object({ verdict: z.literal('waiting') }),
  z.object({ verdict: z.literal('refused'), reason: z.string().max(500) }),
]);
export type RejoinResponse = z.infer<typeof RejoinResponseSchema>;

/** The stored record of a rejoin request, and of an administrator's decision about it. */
// @stored etcd/rejoins
export const RejoinRecordSchema = z.object({
  v: z.literal(1),
  name: MemberNameSchema,
  reason: z.enum(REJOIN_REASONS),
  /** The generation in the replica's certificate. */
  generation: z.number().int().positive(),
  /** The hash of the public key in the replica's certificate. A decision applies only to the host with this key. */
  publicKeySha256: z.string(),
  state: z.enum(['waiting', 'approved', 'refused']),
  requestedAtMs: z.number().int(),
  /** The user who approved or denied the request, or null while it is pending. */
  by: z.string().nullable(),
});
export type RejoinRecord = z.infer<typeof RejoinRecordSchema>;

export type RejoinFacts = {
  readonly policy: RejoinPolicy;
  readonly reason: RejoinReason;
  readonly nowMs: number;
  /** When the replica was removed or left behind by a new generation, or null if unknown. */
  readonly leftAtMs: number | null;
  /**
   * The state of the existing member with the same name: `none`, an unreachable `learner` (which has no vote and no
   * unique data), another unreachable member (`away`), or a reachable member (`in-contact`).
   */
  readonly member: 'none' | 'learner' | 'away' | 'in-contact';
  /** When the replica was demoted to rejoin as a standby. Absent or null if it was not. */
  readonly demotedAtMs?: number | null;
  /** The stored request for this name, or null if there is none. */
  readonly row: Pick<RejoinRecord, 'state' | 'by' | 'publicKeySha256'> | null;
  readonly publicKeySha256: string;
};
export type RejoinDecision =
  { readonly kind: 'admit' } | { readonly kind: 'wait' } | { readonly kind: 'refuse'; readonly reason: string };

/**
 * Decides whether a replica may rejoin. An administrator's decision overrides the policy, except for `never`. A
 * decision about another host with the same name is ignored.
 */
export const decideRejoin = ({
  policy,
  reason,
  nowMs,
  leftAtMs,
  demotedAtMs = null,
  member,
  row: record,
  publicKeySha256,
}: RejoinFacts): RejoinDecision => {
  // Only a replica with corrupt data may replace its existing member.
  if ((member === 'away' || member === 'in-contact') && reason !== 'corrupt')
    return { kind: 'refuse', reason: 'a member with this name is still in the cluster and must be removed first' };
  if (policy === 'never') return { kind: 'refuse', reason: 'rejoining is disabled (membership.rejoin is "never")' };
  // Never replace a running member. Either it stopped only a moment ago, or two hosts share one certificate.
  if (member === 'in-contact') return { kind: 'wait' };
  const decided = record?.publicKeySha256 === publicKeySha256 ? record : null;
  if (decided?.state === 'refused') return { kind: 'refuse', reason: `denied by ${decided.by ?? 'an administrator'}` };
  if (decided?.state === 'approved') return { kind: 'admit' };
  const isRecent = (atMs: number | null): boolean => atMs !== null && nowMs - atMs <= AUTOMATIC_WITHIN_MS;
  return isRecent(demotedAtMs) || (policy === 'automatic' && isRecent(leftAtMs)) ? { kind: 'admit' } : { kind: 'wait' };
};
