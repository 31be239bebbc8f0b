/** Replicas that were removed or left behind, and ask to come back. */
import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { REJOIN_REASONS } from '../join/rejoin';

export const RejoinSchema = z.object({
  name: z.string(),
  reason: z.enum(REJOIN_REASONS),
  /** That it was of. */
  generation: z.number().int(),
  state: z.enum(['waiting', 'approved', 'refused']),
  askedAt: z.string(),
  /** Who decided; null: nobody yet. */
  by: z.string().nullable(),
});
export type Rejoin = z.infer<typeof RejoinSchema>;

/** `GET /v1/cluster/rejoins`. */
export const ListRejoinsOutputSchema = z.object({ rejoins: z.array(RejoinSchema) });
/** `POST /v1/cluster/rejoins/{name}/approve` and `…/deny`. */
export const DecideRejoinInputSchema = z.object({ name: MemberNameSchema });
