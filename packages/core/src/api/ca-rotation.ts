/** API schemas for rotating the cluster CA without downtime (`/v1/ca/rotation`). */
import * as z from 'zod';

/** The `result` of the task `ca.rotate`: the fingerprints of the old and the new CA. */
export const CaRotationResultSchema = z.object({ from: z.string(), to: z.string() });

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
