/**
 * The messages with which replicas tell each other their current addresses. The messages use the replica listener, so
 * they also work without quorum.
 */
import * as z from 'zod';
import { MemberIdSchema, MemberNameSchema } from './member';

const UrlSchema = z
  .string()
  .max(256)
  .regex(/^https?:\/\/[^\s]+$/);

/** A replica's current addresses. A replica's own report takes precedence over addresses that others have cached. */
export const ReplicaAddressesSchema = z.object({
  id: MemberIdSchema,
  name: MemberNameSchema,
  /** Null if the replica has no peer address yet. */
  peerUrl: UrlSchema.nullable(),
  replicaUrl: UrlSchema,
  publicUrl: UrlSchema.nullable(),
});
export type ReplicaAddresses = z.infer<typeof ReplicaAddressesSchema>;

/**
 * The response of `POST /v1/replica/addresses`. The caller authenticates with its replica certificate and sends its
 * own addresses. The response contains the addresses of the responding replica.
 */
export const AddressExchangeResponseSchema = z.object({
  self: ReplicaAddressesSchema,
  /** The replica listeners of other replicas that the responder knows. These are unverified addresses to try. */
  replicaUrls: z.array(UrlSchema).max(64),
  /** Whether the member list now contains the caller's address. False if no replica could write the change yet. */
  isListed: z.boolean(),
});
export type AddressExchangeResponse = z.infer<typeof AddressExchangeResponseSchema>;

/** A replica's new location as entered by a user: an IP address, a hostname or one of its URLs. */
export const AddressHintSchema = z.object({ name: MemberNameSchema, address: z.string().min(1).max(256) });
export type AddressHint = z.infer<typeof AddressHintSchema>;
export const FindReplicasInputSchema = z.object({ replicas: z.array(AddressHintSchema).min(1).max(64) });

/** The result of probing an address. `foundName` is the replica that responded, or null if none of this cluster did. */
export const FoundReplicaSchema = z.object({
  name: MemberNameSchema,
  url: z.string(),
  foundName: z.string().nullable(),
});
export type FoundReplica = z.infer<typeof FoundReplicaSchema>;
export const FindReplicasOutputSchema = z.object({ replicas: z.array(FoundReplicaSchema) });
