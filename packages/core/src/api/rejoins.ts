/**
 * API schemas for rejoin requests. A replica sends one if it was removed, missed a restore or recovery, or found its
 * data corrupt.
 */
import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { REJOIN_REASONS } from '../join/rejoin';

export const RejoinSchema = z.object({
  name: z.string(),
  reason: z.enum(REJOIN_REASONS),
  /** The cluster generation to which the replica last belonged. */
  generation: z.number().int(),
  state: z.enum(['waiting', 'approved', 'refused']),
  requestedAt: z.string(),
  /** The user who approved or denied the request, or null while it is waiting. */
  by: z.string().nullable(),
});
export type Rejoin = z.infer<typeof RejoinSchema>;

/** `GET /v1/cluster/rejoins`: lists the rejoin requests. */
export const ListRejoinsOutputSchema = z.object({ rejoins: z.array(RejoinSchema) });
/** The input of `POST /v1/cluster/rejoins/{name}/approve` and `…/deny`. */
export const DecideRejoinInputSchema = z.object({ name: MemberNameSchema });
