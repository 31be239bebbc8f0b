/** What went wrong at the provider, in our words. Errors of the library hold tokens and claims: none of them is kept or passed on. `provider-diagnosis.ts` selects what is logged. */
import { AppError } from '@quorate/core/errors/app-error';

export type ProviderFailure = {
  readonly code: 'OIDC_REFUSED' | 'OIDC_UNAVAILABLE';
  /** For people and logs: no secret, nothing that a stranger wrote but a word of the protocol. */
  readonly reason: string;
};

/** The provider answered, and not as a working provider does. */
const UNAVAILABLE: ReadonlySet<string> = new Set([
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
/** Answers of the token endpoint that are about this cluster, not about the person. */
const ABOUT_US: ReadonlySet<string> = new Set([
  'invalid_client',
  'unauthorized_client',
  'unsupported_grant_type',
  'invalid_scope',
  'server_error',
]);
/** 401 with a challenge: how a token endpoint answers a wrong secret that came as HTTP authentication. */
const CHALLENGE = 'OAUTH_WWW_AUTHENTICATE_CHALLENGE';

/** Sorts an error of openid-client; a cancelled request comes back as it is. */
export const providerFailure = (error: unknown): ProviderFailure => {
  const { code, error: word } = wordsOf(error);
  const aboutUs =
    word !== null && ABOUT_US.has(word) ? word : code === CHALLENGE ? 'the client credentials were rejected' : null;
  if (aboutUs !== null)
    return {
      code: 'OIDC_UNAVAILABLE',
      reason: `the identity provider does not accept this cluster as an OIDC client: ${aboutUs}`,
    };
  if (word !== null) return { code: 'OIDC_REFUSED', reason: word };
  if (error instanceof TypeError) return { code: 'OIDC_UNAVAILABLE', reason: error.message };
  if (code === null || UNAVAILABLE.has(code))
    return { code: 'OIDC_UNAVAILABLE', reason: code ?? 'unexpected response' };
  return { code: 'OIDC_REFUSED', reason: code };
};

/** The error to answer with. Without a cause: what the library threw may hold a token. */
export const toOidcError = ({ code, reason }: ProviderFailure): AppError =>
  code === 'OIDC_REFUSED'
    ? new AppError(code, { message: `the identity provider returned an error or an invalid response (${reason})` })
    : new AppError(code, { message: 'the identity provider is currently unavailable' });

const wordsOf = (thrown: unknown): { readonly code: string | null; readonly error: string | null } => {
  const { code, error } = (typeof thrown === 'object' && thrown !== null ? thrown : {}) as {
    readonly code?: unknown;
    readonly error?: unknown;
  };
  const isWord = (text: unknown): text is string => typeof text === 'string' && /^[A-Za-z_]{1,64}$/.test(text);
  return { code: isWord(code) ? code : null, error: isWord(error) ? error : null };
};
