/** Certificates in use, of every replica that answers. Keys are never read for this. */
import { z } from 'zod';
import { MemberIdSchema } from '../cluster/member';

/** What each file below `pki/` and `ca/` is for; see ARCHITECTURE.md, "Certificates". */
export const CERTIFICATE_USES = [
  'cluster-ca',
  'issuing-ca',
  'peer',
  'replica',
  'server',
  'client-ca',
  'client-server',
  'client',
  'public',
] as const;

export const CertificateSchema = z.object({
  use: z.enum(CERTIFICATE_USES),
  /** Common name. */
  subject: z.string(),
  issuer: z.string(),
  /** Subject alternative names, without their kind. */
  hosts: z.array(z.string()),
  /** Of the whole certificate, sha256:<64 hex digits>. */
  fingerprint: z.string(),
  notBefore: z.string(),
  notAfter: z.string(),
  /** True: Quorate renews it by itself before it ends. */
  isRenewed: z.boolean(),
});
export type Certificate = z.infer<typeof CertificateSchema>;

/** `GET /v1/replica/certificates` on the replica listener. */
export const OwnCertificatesSchema = z.object({ certificates: z.array(CertificateSchema).max(64) });

/** `GET /v1/certificates`. */
export const ListCertificatesOutputSchema = z.object({
  replicas: z.array(
    z.object({
      memberId: MemberIdSchema,
      name: z.string(),
      /** Null: the replica did not answer. */
      certificates: z.array(CertificateSchema).nullable(),
    }),
  ),
  /** The clock that dates are compared with. */
  now: z.string(),
});
export type ListCertificatesOutput = z.infer<typeof ListCertificatesOutputSchema>;
