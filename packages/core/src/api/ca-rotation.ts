/** Replacing the CA of the cluster while it serves. `/v1/ca/rotation`. */
import { z } from 'zod';
import { CaRotationPhaseSchema } from '../cluster/ca-rotation';
import { MemberIdSchema } from '../cluster/member';

export const CaRotationStatusSchema = z.object({
  id: z.string(),
  phase: CaRotationPhaseSchema,
  /** Fingerprint of the CA that goes, and of the one that comes. */
  from: z.string(),
  to: z.string(),
  startedAt: z.string(),
  startedBy: z.string(),
  phaseSince: z.string(),
  /** What it waits for or does now; null when it is over. */
  now: z.string().nullable(),
  canAbort: z.boolean(),
  /** It goes no further than to where all trust both CAs, until somebody resumes it. */
  isHeld: z.boolean().default(false),
  replicas: z.array(
    z.object({
      memberId: MemberIdSchema,
      name: z.string(),
      isReachable: z.boolean(),
      /** Whom its running etcd trusts, and whose certificates it shows; null: it has not said yet. */
      trusts: z.enum(['old', 'both', 'new']).nullable(),
      issuer: z.enum(['old', 'new']).nullable(),
      /** It has reached what this phase asks for. */
      isStepComplete: z.boolean(),
    }),
  ),
});
export type CaRotationStatus = z.infer<typeof CaRotationStatusSchema>;

/** Null: the CA was never replaced. */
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

/** `GET /v1/ca`: whom clients have to trust now; two while one replaces the other. */
export const TrustedCasSchema = z.object({
  certificates: z.array(z.object({ fingerprint: z.string(), certPem: z.string() })).min(1),
});

/** On both listeners of a replica. */
export const CA_SUCCESSOR_PATH = '/v1/ca/successor';
/** `GET /v1/ca/successor`, open to everybody: for whoever pins a CA that no replica shows any more. */
export const CaSuccessorInputSchema = z.object({
  of: z.string().max(160).describe('Fingerprint of the CA that the client has pinned.'),
});
export const CaSuccessorOutputSchema = z.object({
  /** Fingerprint of the present CA; null: this cluster never had the one that was named, or has it still. */
  successor: z.string().nullable(),
});
