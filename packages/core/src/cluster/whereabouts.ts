/** What replicas tell each other of where they are, over the replica listener: also while none of them has a quorum. */
import { z } from 'zod';
import { MemberIdSchema, MemberNameSchema } from './member';

const UrlSchema = z
  .string()
  .max(256)
  .regex(/^https?:\/\/[^\s]+$/);

/** A replica, and where it is now. What it says of itself goes before what anybody remembers. */
export const WhereaboutsSchema = z.object({
  id: MemberIdSchema,
  name: MemberNameSchema,
  /** Null: it has no address yet. */
  peerUrl: UrlSchema.nullable(),
  replicaUrl: UrlSchema,
  publicUrl: UrlSchema.nullable(),
});
export type Whereabouts = z.infer<typeof WhereaboutsSchema>;

/** `POST /v1/replica/whereabouts`, with the certificate of the replica that tells; the answer tells of the other side. */
export const WhereaboutsAnswerSchema = z.object({
  self: WhereaboutsSchema,
  /** Replica listeners of the others, as far as the answering one knows: places to ask, no more. */
  replicaUrls: z.array(UrlSchema).max(64),
  /** Whether the member list now says what was told; false: nobody could write it yet. */
  isListed: z.boolean(),
});
export type WhereaboutsAnswer = z.infer<typeof WhereaboutsAnswerSchema>;

/** Where somebody says that a replica is now: an address, a name, or one of its URLs. */
export const GivenPlaceSchema = z.object({ name: MemberNameSchema, address: z.string().min(1).max(256) });
export type GivenPlace = z.infer<typeof GivenPlaceSchema>;
export const FindReplicasInputSchema = z.object({ replicas: z.array(GivenPlaceSchema).min(1).max(64) });

/** `foundName`: who answers there; null: no replica of this cluster. */
export const FoundReplicaSchema = z.object({
  name: MemberNameSchema,
  url: z.string(),
  foundName: z.string().nullable(),
});
export type FoundReplica = z.infer<typeof FoundReplicaSchema>;
export const FindReplicasOutputSchema = z.object({ replicas: z.array(FoundReplicaSchema) });
