/**
 * The schema of `access.oidc`, which configures single sign-on with OpenID Connect. docs/reference/config.md is
 * generated from the `describe()` texts.
 */
import * as z from 'zod';
import { RoleSchema } from '../access/role';
import { DisplayNameSchema } from '../access/user-name';

export const OidcConfigSchema = z.strictObject({
  issuer: z
    .string()
    .min(1)
    .max(512)
    .describe(
      'Issuer URL of the OIDC provider, for example https://id.example.com. It must match the issuer in /.well-known/openid-configuration.',
    ),
  client_id: z.string().min(1).max(256).describe('OIDC client ID of this cluster.'),
  client_secret: z
    .string()
    .min(1)
    .max(1_024)
    .optional()
    .describe(
      'OIDC client secret. Prefer client_secret_path, which keeps the secret out of the configuration file. If neither is set, Quorate acts as a public client with PKCE.',
    )
    .meta({ secret: true }),
  client_secret_path: z
    .string()
    .min(1)
    .optional()
    .describe('Path of a file that contains the OIDC client secret. Changes to the file are picked up automatically.'),
  label: DisplayNameSchema.default('single sign-on').describe(
    'Provider name for the "Continue with …" button on the sign-in page.',
  ),
  scopes: z
    .string()
    .min(1)
    .max(512)
    .default('openid profile email')
    .describe('Space-separated list of OIDC scopes to request. The list must include openid.'),
  role_claim: z
    .string()
    .min(1)
    .max(128)
    .default('groups')
    .describe(
      "Claim that determines the user's role. Its value is a string or a list of strings. A name with dots is tried literally first, then as a nested path such as realm_access.roles.",
    ),
  role_map: z
    .record(z.string().min(1).max(256), RoleSchema)
    .optional()
    .describe(
      'Maps claim values to roles. If several values match, the highest role applies. Roles are updated at each sign-in, except for linked local accounts.',
    ),
  default_role: RoleSchema.optional().describe(
    'Role for users who match no entry in role_map. If not set, these users can sign in only if one of their groups has a project role.',
  ),
  allow_insecure_issuer: z
    .boolean()
    .default(false)
    .describe('Allow an issuer URL without TLS, for testing. The issuer must be on a loopback address.'),
  ca_certificate: z
    .string()
    .max(16_384)
    .regex(/^\s*-----BEGIN CERTIFICATE-----\s[^-]+-----END CERTIFICATE-----/, 'must be CA certificates in PEM format')
    .refine((text) => !text.includes('PRIVATE KEY'), 'must not contain a private key')
    .optional()
    .describe(
      "CA certificates in PEM format for verifying the OIDC provider's TLS certificate. Replaces the system trust store and ca_file.",
    ),
  ca_file: z
    .string()
    .min(1)
    .optional()
    .describe(
      "Path of a PEM file with CA certificates for verifying the OIDC provider's TLS certificate. Replaces the system trust store.",
    ),
});
export type OidcConfig = z.output<typeof OidcConfigSchema>;
