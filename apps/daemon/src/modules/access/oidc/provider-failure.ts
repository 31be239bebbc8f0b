/**
 * Converts errors of openid-client into Quorate errors. The library's errors contain tokens and claims, so they are
 * never kept or passed on. `provider-diagnosis.ts` selects the fields that are logged.
 */
import { AppError } from '@quorate/core/errors/app-error';

export type ProviderFailure = {
  readonly code: 'OIDC_REFUSED' | 'OIDC_UNAVAILABLE';
  /**
   * A reason that is safe to show and to log. It contains no secrets, and no untrusted text except an OAuth error code.
   */
  readonly reason: string;
};

/** The openid-client error codes that indicate an unreachable or malfunctioning provider. */
const UNAVAILABLE_CODES: ReadonlySet<string> = new Set([
  'OAUTH_RESPONSE_IS_NOT_CONFORM',
  'OAUTH_RESPONSE_IS_NOT_JSON',
  'OAUTH_TIMEOUT',
  'OAUTH_ABORT',
  'OAUTH_HTTP_REQUEST_FORBIDDEN',
  'OAUTH_REQUEST_PROTOCOL_FORBIDDEN',
  'OAUTH_UNSUPPORTED_OPERATION',
  'OAUTH_MISSING_SERVER_METADATA',
  'OAUTH_INVALID_SERVER_METADATA',
]);
/** The OAuth errors that concern this cluster as a client, rather than the user who is signing in. */
const CLIENT_ERRORS: ReadonlySet<string> = new Set([
  'invalid_client',
  'unauthorized_client',
  'unsupported_grant_type',
  'invalid_scope',
  'server_error',
]);
/**
 * The code for a 401 response with a challenge, which a token endpoint sends for a wrong client secret in HTTP Basic
 * authentication.
 */
const CHALLENGE_CODE = 'OAUTH_WWW_AUTHENTICATE_CHALLENGE';

/** Classifies an error of openid-client as a rejected sign-in or as an unavailable provider. */
export const classifyProviderError = (error: unknown): ProviderFailure => {
  const { code, error: oauthError } = extractErrorCodes(error);
  const credentialsProblem = code === CHALLENGE_CODE ? 'the client credentials were rejected' : null;
  const clientProblem = oauthError !== null && CLIENT_ERRORS.has(oauthError) ? oauthError : credentialsProblem;
  if (clientProblem !== null)
    return {
      code: 'OIDC_UNAVAILABLE',
      reason: `the identity provider does not accept this cluster as an OIDC client: ${clientProblem}`,
    };
  if (oauthError !== null) return { code: 'OIDC_REFUSED', reason: oauthError };
  if (error instanceof TypeError) return { code: 'OIDC_UNAVAILABLE', reason: error.message };
  if (code === null || UNAVAILABLE_CODES.has(code))
    return { code: 'OIDC_UNAVAILABLE', reason: code ?? 'unexpected response' };
  return { code: 'OIDC_REFUSED', reason: code };
};

/** Creates the error for the API caller. It has no `cause`, because the library's error may contain a token. */
export const toOidcError = ({ code, reason }: ProviderFailure): AppError =>
  code === 'OIDC_REFUSED'
    ? new AppError(code, { message: `the identity provider returned an error or an invalid response (${reason})` })
    : new AppError(code, { message: 'the identity provider is currently unavailable' });

/** Extracts the library's error code and the OAuth error code. Values that do not look like codes become null. */
const extractErrorCodes = (thrown: unknown): { readonly code: string | null; readonly error: string | null } => {
  const { code, error } = (typeof thrown === 'object' && thrown !== null ? thrown : {}) as {
    readonly code?: unknown;
    readonly error?: unknown;
  };
  const isErrorCode = (text: unknown): text is string => typeof text === 'string' && /^[A-Za-z_]{1,64}$/.test(text);
  return { code: isErrorCode(code) ? code : null, error: isErrorCode(error) ? error : null };
};
