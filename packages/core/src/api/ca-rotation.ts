/** API schemas for rotating the cluster CA without downtime (`/v1/ca/rotation`). */
import { z } from 'zod';
import { CaRotationPhaseSchema } from '../cluster/ca-rotation';
import { MemberIdSchema } from '../cluster/member';

export const CaRotationStatusSchema = z.object({
  id: z.string(),
  phase: CaRotationPhaseSchema,
  /** The fingerprint of the old CA. `to` is the fingerprint of the new CA. */
  from: z.string(),
  to: z.string(),
  startedAt: z.string(),
  startedBy: z.string(),
  phaseSince: z.string(),
  /** A description of what the rotation is doing or waiting for, or null if it has finished. */
  now: z.string().nullable(),
  canAbort: z.boolean(),
  /** True if the rotation pauses once all replicas trust both CAs, until a user resumes it. */
  isHeld: z.boolean().default(false),
  replicas: z.array(
    z.object({
      memberId: MemberIdSchema,
      name: z.string(),
      isReachable: z.boolean(),
      /**
       * The CAs that the replica's running etcd trusts. `issuer` is the CA that signed its certificates. Both are null
       * until the replica reports them.
       */
      trusts: z.enum(['old', 'both', 'new']).nullable(),
      issuer: z.enum(['old', 'new']).nullable(),
      /** True if the replica has completed the current phase. */
      isStepComplete: z.boolean(),
    }),
  ),
});
export type CaRotationStatus = z.infer<typeof CaRotationStatusSchema>;

/** The latest rotation, or null if the CA was never rotated. */
export const CaRotationOutputSchema = z.object({ rotation: CaRotationStatusSchema.nullable() });
export type CaRotationOutput = z.infer<typeof CaRotationOutputSchema>;

export const StartCaRotationInputSchema = z.object({
  confirm: z
    .string()
    .max(80)
    .describe(
      'Fingerprint of the current CA (sha256:…), as shown by "quorate cluster status". Required as confirmation.',
    ),
  hold: z
    .boolean()
    .default(false)
    .describe(
      'Pause the rotation once every replica trusts both CAs, so that clients have time to install the new CA.',
    ),
});

/** `GET /v1/ca`: the CAs that clients must currently trust. There are two during a rotation. */
export const TrustedCasSchema = z.object({
  certificates: z.array(z.object({ fingerprint: z.string(), certPem: z.string() })).min(1),
});

/** Both listeners of a replica serve this path. */
export const CA_SUCCESSOR_PATH = '/v1/ca/successor';
/** `GET /v1/ca/successor`, without authentication: lets a client that pinned a retired CA look up the current CA. */
export const CaSuccessorInputSchema = z.object({
  of: z.string().max(160).describe('Fingerprint of the CA that the client has pinned.'),
});
export const CaSuccessorOutputSchema = z.object({
  /** The fingerprint of the current CA. Null if the requested CA is still in use or never belonged to this cluster. */
  successor: z.string().nullable(),
});
