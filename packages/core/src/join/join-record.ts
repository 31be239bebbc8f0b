import { z } from 'zod';
import { KnownMemberSchema } from './known-member';
import { JoinCheckSchema, JoinIdSchema, JoinPhaseSchema } from './saga';
import { JoinerSchema } from './wire';

/** The record of a join in the store. Under a lease while `reserved` or `checked` without `admittedAt`; plain afterwards. */
export const JoinRecordSchema = z.object({
  v: z.literal(1),
  id: JoinIdSchema,
  phase: JoinPhaseSchema,
  joiner: JoinerSchema,
  tokenId: z.string(),
  /** Remote address of the joiner as the admitting replica saw it. */
  from: z.string(),
  /** Wall-clock milliseconds; for people. No decision but the 5-minute eviction depends on them. */
  startedAtMs: z.number().int(),
  updatedAtMs: z.number().int(),
  /** Set in the transaction that spends the token. */
  admittedAtMs: z.number().int().nullable(),
  memberId: z.string().nullable(),
  /** Last report of the joiner. */
  appliedIndex: z.string().nullable(),
  leaderIndexAtStart: z.string().nullable(),
  /** When `appliedIndex` last grew. */
  progressedAtMs: z.number().int(),
  undoneReason: z.string().nullable(),
  /** Its learner is kept, not promoted; the phase `promoted` is the end of such a join too. */
  standby: z.boolean().optional(),
  /** Serials of the certificates that the joiner was given: what ends when the join is undone. */
  certificates: z.array(z.string()).optional(),
  /** What the cluster's checks found when it last prepared; absent in records of older replicas. */
  checks: z.array(JoinCheckSchema).optional(),
});
export type JoinRecord = z.infer<typeof JoinRecordSchema>;

/** What a voter tells a learner, whose own etcd serves no lists: `GET /v1/replica/view`. */
export const PeerViewSchema = z.object({ members: z.array(KnownMemberSchema), joins: z.array(JoinRecordSchema) });
export type PeerView = z.infer<typeof PeerViewSchema>;
