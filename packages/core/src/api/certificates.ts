/** API schemas for listing the certificates of the replicas, and for uploading one. No response has a private key. */
import * as z from 'zod';
import { MemberIdSchema } from '../cluster/member';
import { EXISTENCE_CONDITIONS } from './write-conditions';

/** The purposes of the certificate files in `pki/` and `ca/`. See the daemon's `certificates/DESIGN.md`. */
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
  'acme',
  'uploaded',
] as const;

export const CertificateSchema = z.object({
  use: z.enum(CERTIFICATE_USES),
  /** The subject's common name. */
  subject: z.string(),
  issuer: z.string(),
  /** The subject alternative names, without their type prefix. */
  hosts: z.array(z.string()),
  /** The hash of the whole certificate, in the form sha256:<64 hex digits>. */
  fingerprint: z.string(),
  notBefore: z.string(),
  notAfter: z.string(),
  /** True if Quorate renews the certificate automatically before it expires. */
  isRenewed: z.boolean(),
});
export type Certificate = z.infer<typeof CertificateSchema>;

/** `GET /v1/replica/certificates` on the replica listener: the certificates of the responding replica. */
export const LocalCertificatesSchema = z.object({ certificates: z.array(CertificateSchema).max(64) });

/** `GET /v1/certificates`: the certificates of all replicas. */
export const ListCertificatesOutputSchema = z.object({
  replicas: z.array(
    z.object({
      memberId: MemberIdSchema,
      name: z.string(),
      /** Null if the replica did not respond. */
      certificates: z.array(CertificateSchema).nullable(),
    }),
  ),
  /** The server's current time, for comparison with the validity dates. */
  now: z.string(),
});
export type ListCertificatesOutput = z.infer<typeof ListCertificatesOutputSchema>;

export const CERTIFICATE_FILE_MAX_BYTES = 48 * 1_024;

export const CERTIFICATE_MAX_FILES = 16;

export const CertificateUploadSchema = z.strictObject({
  files: z
    .array(z.base64().max((CERTIFICATE_FILE_MAX_BYTES / 3) * 4, 'must have at most 48 KiB each'))
    .min(1)
    .max(CERTIFICATE_MAX_FILES)
    .meta({ secret: true })
    .describe(
      'The certificate, its chain and its key, in any order, as PEM, DER, PKCS#7 or PKCS#12. Each file is in Base64.',
    ),
  fileNames: z
    .array(z.string().max(4_096))
    .max(CERTIFICATE_MAX_FILES)
    .optional()
    .describe('The names of the files, for messages.'),
  password: z.string().max(1_024).optional().describe('Password of the PKCS#12 file or the key. It is not stored.'),
  ...EXISTENCE_CONDITIONS,
});
export type CertificateUpload = z.infer<typeof CertificateUploadSchema>;

/** `certificate` is null if none is uploaded. */
export const UploadedCertificateSchema = z.object({
  certificate: CertificateSchema.nullable(),
  chain: z.array(z.string()).optional().describe("The common names of the served certificates, the server's first."),
  warnings: z
    .array(z.string())
    .optional()
    .describe('A missing issuer and, after an upload, each part of the files that is not served.'),
  rejection: z.string().optional().describe('Why the responding host would reject any upload. Absent in a change.'),
});
export type UploadedCertificate = z.infer<typeof UploadedCertificateSchema>;
