/**
 * API schemas for the certificate that the cluster orders from an ACME CA (RFC 8555). The values are passed to certbot
 * in arguments, INI files and paths, so every text field allows only the characters that it needs.
 */
import * as z from 'zod';
import { CertificateSchema } from './certificates';
import { EtagSchema, WRITE_CONDITIONS } from './write-conditions';

export const DEFAULT_ACME_DIRECTORY = 'https://acme-v02.api.letsencrypt.org/directory';
/** The cluster has one ACME or uploaded certificate. This is its name in manifests and in the audit log. */
export const ACME_CERTIFICATE_NAME = 'dashboard';
/** The DNS plugins that the certbot project maintains and that both Debian 12 and Debian 13 contain. */
export const DNS_PROVIDERS = ['cloudflare', 'rfc2136', 'route53'] as const;
export type DnsProvider = (typeof DNS_PROVIDERS)[number];
export const TSIG_ALGORITHMS = ['HMAC-SHA256', 'HMAC-SHA384', 'HMAC-SHA512'] as const;

const MAX_DOMAINS = 50;

const DomainSchema = z
  .string()
  .max(253)
  .regex(
    /^(\*\.)?([a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?\.)+[a-zA-Z]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])$/,
    'must be a fully qualified domain name, such as quorate.example.net',
  )
  .toLowerCase();

/** certbot derives a directory name from the URL, so no path segment may start with a dot. */
const DirectoryUrlSchema = z
  .string()
  .max(250)
  .regex(
    /^https:\/\/[a-zA-Z0-9][a-zA-Z0-9.-]*(:\d{1,5})?(\/[\w~-][\w.~-]*)*\/?$/,
    'must be an https:// URL without credentials or a query',
  )
  .refine((url) => URL.canParse(url), 'must be a valid URL');

const defineSecret = (description: string) =>
  z
    .string()
    .regex(/^[\w+/=-]{8,512}$/, 'must have 8 to 512 letters, digits or the characters + / = _ -')
    .optional()
    .meta({ secret: true })
    .describe(`${description} If it is omitted, the stored value is kept.`);

const PropagationSchema = z
  .int()
  .min(1)
  .max(600)
  .default(60)
  .describe('Seconds to wait until all name servers have the TXT record.');

const DnsSchema = z.discriminatedUnion('provider', [
  z.strictObject({
    provider: z.literal('cloudflare'),
    propagationSeconds: PropagationSchema,
    secret: defineSecret('API token with the permission Zone:DNS:Edit.'),
  }),
  z.strictObject({
    provider: z.literal('rfc2136'),
    server: z.union([z.ipv4(), z.ipv6()], 'must be an IP address').describe('IP address of the primary name server.'),
    port: z.int().min(1).max(65_535).default(53).describe('Port of the name server.'),
    keyName: z
      .string()
      .regex(/^\w[\w.-]{0,252}$/, 'must be the name of a TSIG key, such as acme.example.net')
      .describe('Name of the TSIG key.'),
    algorithm: z.enum(TSIG_ALGORITHMS).default('HMAC-SHA256').describe('Algorithm of the TSIG key.'),
    propagationSeconds: PropagationSchema,
    secret: defineSecret('TSIG key in Base64.'),
  }),
  z.strictObject({
    provider: z.literal('route53'),
    accessKeyId: z
      .string()
      .regex(/^\w{16,128}$/, 'must be an AWS access key ID')
      .describe('AWS access key ID.'),
    secret: defineSecret('AWS secret access key.'),
  }),
]);

export const AcmeSettingsSchema = z.strictObject({
  domains: z
    .array(DomainSchema)
    .min(1)
    .max(MAX_DOMAINS)
    .describe('Domain names of the certificate. A wildcard such as *.example.net requires `dns`.'),
  email: z.email().max(254).optional().describe('Contact address of the ACME account.'),
  acceptTerms: z
    .literal(true, "must be true, to accept the CA's terms of service")
    .describe("Accepts the CA's terms of service."),
  directoryUrl: DirectoryUrlSchema.default(DEFAULT_ACME_DIRECTORY).describe('Directory URL of the ACME server.'),
  directoryCa: z
    .string()
    .max(16_384)
    .optional()
    .describe("CA certificates in PEM format that verify the ACME server's own TLS certificate."),
  eab: z
    .strictObject({
      keyId: z
        .string()
        .regex(/^[\w.:+/=-]{1,256}$/, 'must have up to 256 letters, digits or the characters . : + / = _ -')
        .describe('Key ID from the CA.'),
      secret: defineSecret('HMAC key from the CA.'),
    })
    .optional()
    .describe('External account binding, if the CA requires it.'),
  dns: DnsSchema.optional().describe('The provider for the DNS-01 challenge. If it is omitted, HTTP-01 is used.'),
});
/** Responses and stored records never contain the `secret` fields. */
export type AcmeSettings = z.output<typeof AcmeSettingsSchema>;

export const SetAcmeInputSchema = AcmeSettingsSchema.extend(WRITE_CONDITIONS);
export type SetAcmeInput = z.output<typeof SetAcmeInputSchema>;

/**
 * - `off`: ACME is not configured.
 * - `pending`: an order is due and has not started.
 * - `ordering`: a replica is running an order.
 * - `valid`: the certificate matches the settings, and its renewal is not due.
 * - `failed`: the last order failed, and is retried at `nextOrderAt`.
 * - `suspended`: an order is due, but the cluster is a suspended clone.
 */
export const ACME_PHASES = ['off', 'pending', 'ordering', 'valid', 'failed', 'suspended'] as const;

export const AcmeStatusSchema = z.object({
  phase: z.enum(ACME_PHASES),
  settings: AcmeSettingsSchema.nullable(),
  /** The latest certificate. It can have other names than the settings until the next order succeeds. */
  certificate: CertificateSchema.nullable(),
  /** The time of the next renewal or retry, or null if none is waiting. */
  nextOrderAt: z.string().nullable(),
  /** The last failed order, until an order succeeds or the settings change. */
  failure: z.object({ message: z.string(), at: z.string(), replica: z.string(), attempts: z.int() }).nullable(),
  /** Why the responding host would reject any settings. Absent if it accepts them. */
  rejection: z.string().optional(),
  etag: EtagSchema,
});
export type AcmeStatus = z.infer<typeof AcmeStatusSchema>;
