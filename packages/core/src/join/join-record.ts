import * as z from 'zod';
import { JoinCheckSchema, JoinIdSchema, JoinPhaseSchema } from '../cluster/join-saga';
import { KnownMemberSchema } from './known-member';
import { JoinerSchema } from './wire';

/**
 * The record of a join in etcd. It is attached to a lease until the join is admitted (`admittedAtMs`), and is permanent
 * afterward.
 */
// @stored etcd/joins
export const JoinRecordSchema = z.object({
  v: z.literal(1),
  id: JoinIdSchema,
  phase: JoinPhaseSchema,
  joiner: JoinerSchema,
  tokenId: z.string(),
  /** The joiner's remote address, as seen by the admitting replica. */
  from: z.string(),
  /** The timestamps are Unix milliseconds. They are shown to users and used for timeouts such as eviction. */
  startedAtMs: z.number().int(),
  updatedAtMs: z.number().int(),
  /** Set in the transaction that uses up the token. */
  admittedAtMs: z.number().int().nullable(),
  memberId: z.string().nullable(),
  /** The Raft applied index from the joiner's last report. */
  appliedIndex: z.string().nullable(),
  leaderIndexAtStart: z.string().nullable(),
  /** When `appliedIndex` last increased. */
  progressedAtMs: z.number().int(),
  undoneReason: z.string().nullable(),
  /** True if the learner becomes a standby instead of a voter. Such a join also ends in the phase `promoted`. */
  standby: z.boolean().optional(),
  /** True if the new voter becomes a witness. */
  witness: z.boolean().optional(),
  /** The serial numbers of the certificates issued to the joiner, which are revoked if the join is rolled back. */
  certificates: z.array(z.string()).optional(),
  /** The results of the cluster's checks in the last `prepare` request. */
  checks: z.array(JoinCheckSchema).optional(),
});
export type JoinRecord = z.infer<typeof JoinRecordSchema>;

/**
 * The response of `GET /v1/replica/view`. A learner gets these lists from a voter, because its own etcd cannot serve
 * them.
 */
export const PeerViewSchema = z.object({ members: z.array(KnownMemberSchema), joins: z.array(JoinRecordSchema) });
export type PeerView = z.infer<typeof PeerViewSchema>;
