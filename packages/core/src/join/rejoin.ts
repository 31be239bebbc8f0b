/**
 * A replica that the cluster removed, or went on without, or whose data are damaged, comes back by itself and asks to be let in again: as a learner, with
 * nothing of its old data.
 * What the two say to each other, and how the cluster decides.
 */
import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';

/** `automatic`: at once, within a day · `approval`: when somebody says so · `never`: it is told no. */
export const REJOIN_POLICIES = ['automatic', 'approval', 'never'] as const;
export type RejoinPolicy = (typeof REJOIN_POLICIES)[number];

/** Longer than that nobody remembers why it was away. */
export const AUTOMATIC_WITHIN_MS = 24 * 3_600_000;

/** `removed`: its member was taken out of the cluster · `fenced`: the cluster is of a later generation · `damaged`: its data cannot be used any more. */
export const REJOIN_REASONS = ['removed', 'fenced', 'damaged'] as const;
export type RejoinReason = (typeof REJOIN_REASONS)[number];

/** `POST /v1/replica/rejoin`, with the replica certificate that it had, of whatever generation. */
export const RejoinRequestSchema = z.object({
  reason: z.enum(REJOIN_REASONS),
  /** It stood by, and wants no vote: restored data may not know that. */
  standby: z.boolean().optional(),
});
export type RejoinRequest = z.infer<typeof RejoinRequestSchema>;

const TicketSchema = z.object({
  token: z.string().min(1).max(256),
  tokenId: z.string().max(64),
  cpUrls: z.array(z.string().max(256)).min(1).max(32),
  caFingerprint: z.string().max(160),
});
export type RejoinTicket = z.infer<typeof TicketSchema>;

export const RejoinAnswerSchema = z.discriminatedUnion('verdict', [
  z.object({ verdict: z.literal('admitted'), ticket: TicketSchema }),
  z.object({ verdict: z.literal('waiting') }),
  z.object({ verdict: z.literal('refused'), why: z.string().max(500) }),
]);
export type RejoinAnswer = z.infer<typeof RejoinAnswerSchema>;

/** One that wants to come back, or about which somebody has decided. */
export const RejoinRowSchema = z.object({
  v: z.literal(1),
  name: MemberNameSchema,
  reason: z.enum(REJOIN_REASONS),
  /** Of its certificate. */
  generation: z.number().int().positive(),
  /** Of the key of its certificate: what was decided holds for this host alone. */
  publicKeySha256: z.string(),
  state: z.enum(['waiting', 'approved', 'refused']),
  askedAtMs: z.number().int(),
  /** Who decided; null: nobody yet. */
  by: z.string().nullable(),
});
export type RejoinRow = z.infer<typeof RejoinRowSchema>;

export type RejoinFacts = {
  readonly policy: RejoinPolicy;
  readonly reason: RejoinReason;
  readonly nowMs: number;
  /** When the cluster removed it, or went on without it; null: not known. */
  readonly leftAtMs: number | null;
  /** A member of that name is in the cluster: `away` when nobody hears of it, `learner` when it is one as well: it holds no vote, and nothing of its own. */
  readonly member: 'none' | 'learner' | 'away' | 'in-contact';
  /** When its vote was taken so that it would come back as a standby; absent: it was not. */
  readonly demotedAtMs?: number | null;
  /** What is written down about it; null: nothing. */
  readonly row: Pick<RejoinRow, 'state' | 'by' | 'publicKeySha256'> | null;
  readonly publicKeySha256: string;
};
export type RejoinDecision =
  | { readonly kind: 'admit' }
  | { readonly kind: 'wait' }
  | { readonly kind: 'refuse'; readonly why: string };

/** What somebody decided goes before the policy; what was decided about another host of the same name counts for nothing. */
export const decideRejoin = ({
  policy,
  reason,
  nowMs,
  leftAtMs,
  demotedAtMs = null,
  member,
  row,
  publicKeySha256,
}: RejoinFacts): RejoinDecision => {
  // One with damaged data gives its place up for a new one.
  if ((member === 'away' || member === 'in-contact') && reason !== 'damaged')
    return { kind: 'refuse', why: 'a member with this name is still in the cluster and must be removed first' };
  if (policy === 'never') return { kind: 'refuse', why: 'rejoining is disabled (membership.rejoin is "never")' };
  // Heard of a moment ago, or there are two hosts with one certificate: nobody takes away the member of one that runs.
  if (member === 'in-contact') return { kind: 'wait' };
  const decided = row?.publicKeySha256 === publicKeySha256 ? row : null;
  if (decided?.state === 'refused') return { kind: 'refuse', why: `denied by ${decided.by ?? 'an administrator'}` };
  if (decided?.state === 'approved') return { kind: 'admit' };
  const isRecent = (atMs: number | null): boolean => atMs !== null && nowMs - atMs <= AUTOMATIC_WITHIN_MS;
  return isRecent(demotedAtMs) || (policy === 'automatic' && isRecent(leftAtMs)) ? { kind: 'admit' } : { kind: 'wait' };
};
