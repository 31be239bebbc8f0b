/**
 * Extracts the received and expected values from an error of openid-client. These errors also hold tokens and
 * authorization codes, so only the fields that are named here are copied.
 */
import type { OidcConfig } from '@quorate/core/config/oidc-schema';
import { isAppError } from '@quorate/core/errors/app-error';
import * as z from 'zod';
import { type Claims, getClaim } from './claims';
import type { Diagnosis } from './diagnosis';
import { classifyProviderError } from './provider-failure';

type Context = {
  readonly config: Pick<OidcConfig, 'client_id' | 'issuer' | 'scopes'>;
  /** The redirect URI of the sign-in, or null during discovery. */
  readonly redirectUri: string | null;
  /** Values that a provider might repeat in its error description: the authorization code and the client secret. */
  readonly secrets: readonly string[];
};
type Details = Omit<Diagnosis, 'reason'>;

const ObjectSchema = z.record(z.string(), z.unknown());
const CheckSchema = z
  .object({
    expected: z.unknown(),
    claim: z.string(),
    claims: ObjectSchema,
    attribute: z.string(),
    body: ObjectSchema,
    header: ObjectSchema,
    parameters: z.instanceof(URLSearchParams),
    now: z.number(),
    tolerance: z.number(),
  })
  .partial();
const OAuthErrorSchema = z.object({ error: z.string().optional(), error_description: z.string().optional() });
const ChallengesSchema = z.array(z.object({ parameters: OAuthErrorSchema }));

const CLIENT_HINT =
  'Check access.oidc.client_id and the client secret, and that the client may use the authorization code flow.';
/** Hints for the OAuth error codes of RFC 6749, sections 4.1.2.1 and 5.2. */
const OAUTH_HINTS: Readonly<Record<string, string>> = {
  access_denied: 'The user canceled the sign-in, or the provider does not allow this user to use this client.',
  invalid_client: CLIENT_HINT,
  unauthorized_client: CLIENT_HINT,
  unsupported_grant_type: CLIENT_HINT,
  unsupported_response_type: CLIENT_HINT,
  invalid_scope: 'Allow these scopes for the client at the provider, or change access.oidc.scopes.',
  invalid_grant:
    'The authorization code expired or was already used, or the provider does not allow this redirect URI or PKCE with S256.',
};
const ISSUER_HINT =
  'access.oidc.issuer must be exactly the issuer that the provider uses in its discovery document and in its tokens.';
const AUDIENCE_HINT =
  'The ID token is for another client. Check access.oidc.client_id and the audience settings of the client at the provider.';
const CLAIM_HINTS: Readonly<Record<string, string>> = {
  iss: ISSUER_HINT,
  issuer: ISSUER_HINT,
  aud: AUDIENCE_HINT,
  azp: AUDIENCE_HINT,
};
const PROVIDER_HINT = 'Check the settings of this client at the provider, and the log of the provider.';

/** Describes an error that openid-client threw, for `logRejection`. */
export const diagnoseProviderError = (error: unknown, context: Context): Diagnosis => {
  const { reason } = classifyProviderError(error);
  if (!(error instanceof Error)) return { reason, hint: PROVIDER_HINT };
  if (error instanceof TypeError) {
    const hint = isAppError(error.cause)
      ? error.cause.hint
      : 'Check access.oidc. If this network requires a proxy, set HTTPS_PROXY in the environment of quorated.';
    return { reason, hint };
  }
  const details = describeOAuthError(error, context) ?? describeResponse(error);
  if (details !== null) return { reason, ...details };
  // openid-client wraps the error of a failed check in a more general one. Both messages are constants of the library.
  const check =
    error.cause instanceof Error && 'code' in error.cause && error.cause.code === reason ? error.cause : error;
  return {
    reason: `${reason}: ${check.message}`,
    ...describeCheck(CheckSchema.safeParse(check.cause).data ?? {}, context),
  };
};

/**
 * Describes an error that the provider reported in the redirect, in a response body or in a WWW-Authenticate header.
 */
const describeOAuthError = (error: Error, { config, redirectUri, secrets }: Context): Details | null => {
  const challenges = ChallengesSchema.safeParse(error.cause).data;
  const reported = challenges?.[0]?.parameters ?? OAuthErrorSchema.safeParse(error).data;
  if (challenges === undefined && reported?.error === undefined) return null;
  const response = 'response' in error && error.response instanceof Response ? error.response : undefined;
  const description = secrets.reduce(
    (text, secret) => text?.replaceAll(secret, '[redacted]'),
    reported?.error_description,
  );
  return {
    received: { error: reported?.error, description, url: response?.url, status: response?.status },
    expected: { clientId: config.client_id, redirectUri, scopes: config.scopes },
    hint: OAUTH_HINTS[reported?.error ?? 'invalid_client'] ?? PROVIDER_HINT,
  };
};

/** Describes a response with the wrong status or content type, such as an error page. */
const describeResponse = ({ cause }: Error): Details | null => {
  if (!(cause instanceof Response)) return null;
  const { url, status, headers } = cause;
  return {
    received: {
      url,
      status,
      contentType: headers.get('content-type'),
      location: headers.get('location')?.split('?')[0],
    },
    expected: { status: 200, contentType: 'application/json' },
    hint: 'Check access.oidc.issuer and any proxy in front of the provider. Redirects are not followed.',
  };
};

const describeCheck = (check: z.output<typeof CheckSchema>, { config }: Context): Details => {
  const { claim, claims, attribute, body, header, parameters, expected, now } = check;
  if (claims !== undefined && now !== undefined)
    return describeClocks(claims, { now, toleranceSeconds: check.tolerance });
  if (claim === 'nonce') {
    const hint = 'The ID token belongs to another sign-in, or the provider does not return the nonce. Sign in again.';
    return { received: { hasNonce: claims?.['nonce'] !== undefined }, hint };
  }
  const name = claim ?? attribute;
  if (name !== undefined)
    return {
      received: { [name]: getClaim(claims ?? body ?? {}, name) ?? null },
      expected: { [name]: expected ?? config.client_id },
      hint: CLAIM_HINTS[name] ?? PROVIDER_HINT,
    };
  if (parameters !== undefined) {
    // An error response without "iss" fails this check first, so its error code is reported here.
    const received = {
      parameterNames: [...parameters.keys()],
      iss: parameters.get('iss'),
      error: parameters.get('error') ?? undefined,
    };
    return { received, expected: { iss: config.issuer }, hint: ISSUER_HINT };
  }
  if (header !== undefined) {
    const hint =
      'The provider must sign ID tokens with an asymmetric key that it publishes at its jwks_uri, for example with RS256.';
    return { received: { alg: header['alg'], kid: header['kid'] }, expected: { alg: expected }, hint };
  }
  const fields = claims ?? body;
  return { ...(fields === undefined ? {} : { received: { fieldNames: Object.keys(fields) } }), hint: PROVIDER_HINT };
};

/** An ID token is issued moments before it is checked, so the age of the token is the difference between the clocks. */
const describeClocks = (
  claims: Claims,
  { now, toleranceSeconds }: { readonly now: number; readonly toleranceSeconds: number | undefined },
): Details => {
  const issuedAt = claims['iat'];
  const aheadSeconds = typeof issuedAt === 'number' ? now - issuedAt : null;
  const difference =
    aheadSeconds === null
      ? ''
      : `The clock of this host is ${Math.abs(aheadSeconds)} s ${aheadSeconds < 0 ? 'behind' : 'ahead of'} the clock of the provider. `;
  return {
    received: {
      issuedAt: formatTime(issuedAt),
      notBefore: formatTime(claims['nbf']),
      expiresAt: formatTime(claims['exp']),
      clockDifferenceSeconds: aheadSeconds,
    },
    expected: { validAt: formatTime(now), toleranceSeconds },
    hint: `${difference}Synchronize both clocks, for example with chrony.`,
  };
};

/** `toJSON` returns null for a time that is out of range, where `toISOString` throws. */
const formatTime = (seconds: unknown): string | undefined =>
  typeof seconds === 'number' ? new Date(seconds * 1_000).toJSON() : undefined;
