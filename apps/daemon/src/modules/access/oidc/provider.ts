/**
 * The identity provider as this replica knows it: its discovery document, kept and read anew from time to time; the address to send a browser
 * to; the exchange of what the browser brings back for claims that are proven. Every check of the protocol is the library's.
 */

import { readFile } from 'node:fs/promises';
import type { OidcConfig } from '@quorate/core/config/oidc-schema';
import { AppError } from '@quorate/core/errors/app-error';
import { raceAbort } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import type { Configuration } from 'openid-client';
import { type Claims, claimAt } from './claims';
import { logRejection } from './diagnosis';
import { diagnoseProviderError } from './provider-diagnosis';
import { providerFailure, toOidcError } from './provider-failure';
import { createProviderFetch, PROVIDER_TIMEOUT_MS } from './provider-fetch';
import type { Ticket } from './ticket';

/** Discovery document, client secret and authorities are read again after this; keys of signatures whenever an unknown one appears. */
const REFRESH_MS = 10 * 60_000;
/** What was known goes on being used for this long while the provider does not tell. */
const STALE_MS = 24 * 3_600_000;
/** Between attempts to refresh what is known. */
const RETRY_MS = 30_000;

type ProviderDeps = {
  readonly config: OidcConfig;
  readonly proxySettings: ProxySettings;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
};
/** Somebody the provider vouches for. `subject`: issuer and subject, in one text. */
export type Person = {
  readonly subject: string;
  readonly claims: Claims;
  /** As it was signed: tells the provider who it is that signs out. */
  readonly idToken: string | null;
};

export const createProvider = (deps: ProviderDeps) => {
  const { config } = deps;
  const known = createKnown(deps);
  const fail = (
    error: unknown,
    context: { readonly redirectUri: string; readonly secrets: readonly string[] },
  ): AppError => {
    const failure = providerFailure(error);
    // Perhaps its secret, its keys or its addresses are others now: asked for again next time.
    if (failure.code === 'OIDC_UNAVAILABLE') known.forget();
    logRejection(deps.logger, diagnoseProviderError(error, { config, ...context }));
    return toOidcError(failure);
  };
  return {
    /** Where the browser goes. Throws OIDC_UNAVAILABLE. */
    authorizationUrl: async (ticket: Ticket, signal: AbortSignal): Promise<string> => {
      const { client, configuration } = await known.get(signal);
      const { state, nonce, redirectUri } = ticket;
      const challenge = await client.calculatePKCECodeChallenge(ticket.verifier);
      return client.buildAuthorizationUrl(configuration, {
        redirect_uri: redirectUri,
        scope: config.scopes,
        state,
        nonce,
        code_challenge: challenge,
        code_challenge_method: 'S256',
        // Whoever links says so anew, and as whom: the browser may remember somebody else.
        ...(ticket.linksFor === null ? {} : { prompt: 'login' }),
      }).href;
    },
    /** Who came back with this answer. Throws OIDC_REFUSED, OIDC_UNAVAILABLE. */
    redeem: async (ticket: Ticket, search: string, signal: AbortSignal): Promise<Person> => {
      const { client, configuration, secret } = await known.get(signal);
      const secrets = [secret ?? '', ticket.verifier, ...new URLSearchParams(search).getAll('code')];
      try {
        const checks = {
          pkceCodeVerifier: ticket.verifier,
          expectedState: ticket.state,
          expectedNonce: ticket.nonce,
          idTokenExpected: true,
        };
        const tokens = await raceAbort(
          client.authorizationCodeGrant(configuration, new URL(search, ticket.redirectUri), checks),
          signal,
        );
        secrets.push(tokens.access_token);
        const idToken = tokens.claims();
        if (idToken === undefined)
          throw new AppError('OIDC_REFUSED', {
            message: 'the response from the identity provider contains no ID token',
          });
        const { iss, sub } = idToken;
        const needsMore =
          claimAt(idToken, config.role_claim) === undefined || idToken['preferred_username'] === undefined;
        const hasMore = configuration.serverMetadata().userinfo_endpoint !== undefined;
        const more =
          needsMore && hasMore
            ? await raceAbort(client.fetchUserInfo(configuration, tokens.access_token, sub), signal)
            : {};
        // What is signed counts more.
        return { subject: `${iss} ${sub}`, claims: { ...more, ...idToken }, idToken: tokens.id_token ?? null };
      } catch (error) {
        signal.throwIfAborted();
        throw error instanceof AppError
          ? error
          : fail(error, { redirectUri: ticket.redirectUri, secrets: secrets.filter((value) => value !== '') });
      }
    },
    /** Null where the provider advertises no such address, or cannot be asked. The way back is left out: each provider would have to allow it first. */
    signOutUrl: async (idToken: string | null, signal: AbortSignal): Promise<string | null> => {
      try {
        const { client, configuration } = await known.get(signal);
        if (configuration.serverMetadata().end_session_endpoint === undefined) return null;
        return client.buildEndSessionUrl(configuration, idToken === null ? {} : { id_token_hint: idToken }).href;
      } catch {
        return null;
      }
    },
  };
};

type Library = typeof import('openid-client');
type Known = {
  readonly client: Library;
  readonly configuration: Configuration;
  readonly secret: string | null;
  readonly atMs: number;
};

/** What discovery told last; one discovery at a time, whoever asks. */
const createKnown = ({ config, clock, logger, proxySettings }: ProviderDeps) => {
  let held: Known | null = null;
  let retryAtMs = 0;
  let running: Promise<Known> | null = null;
  const refresh = (): Promise<Known> => {
    running ??= discover({ config, proxySettings }, clock.monotonic())
      .then((found) => {
        held = found;
        return found;
      })
      .finally(() => {
        running = null;
      });
    return running;
  };
  return {
    forget: (): void => {
      held = null;
    },
    get: async (signal: AbortSignal): Promise<Known> => {
      const nowMs = clock.monotonic();
      const ageMs = held === null ? Number.POSITIVE_INFINITY : nowMs - held.atMs;
      if (held !== null && (ageMs < REFRESH_MS || (ageMs < STALE_MS && nowMs < retryAtMs))) return held;
      try {
        return await raceAbort(refresh(), signal);
      } catch (error) {
        signal.throwIfAborted();
        const { reason } = providerFailure(error);
        const diagnosis = diagnoseProviderError(error, { config, redirectUri: null, secrets: [] });
        if (held === null || ageMs >= STALE_MS) {
          logRejection(logger, diagnosis);
          throw toOidcError({ code: 'OIDC_UNAVAILABLE', reason });
        }
        logger.warn({ reason: diagnosis.reason }, 'OIDC discovery failed; using the previous discovery document');
        retryAtMs = nowMs + RETRY_MS;
        return held;
      }
    },
  };
};

const discover = async (
  { config, proxySettings }: Pick<ProviderDeps, 'config' | 'proxySettings'>,
  nowMs: number,
): Promise<Known> => {
  // 50 ms and some megabytes: only where a provider is configured, and only once it is used.
  const [client, ca, secret] = await Promise.all([
    import('openid-client'),
    readGiven(config.ca_file, 'ca_file'),
    readSecret(config),
  ]);
  const configuration = await client.discovery(new URL(config.issuer), config.client_id, undefined, client.None(), {
    [client.customFetch]: createProviderFetch({ ca, proxySettings }),
    timeout: PROVIDER_TIMEOUT_MS / 1_000,
    execute: config.allow_insecure_issuer ? [client.allowInsecureRequests] : [],
  });
  const metadata = configuration.serverMetadata();
  // RFC 8414: what is not told is client_secret_basic.
  const methods = metadata.token_endpoint_auth_methods_supported ?? ['client_secret_basic'];
  const authenticate = methods.includes('client_secret_basic') ? client.ClientSecretBasic : client.ClientSecretPost;
  const complete = new client.Configuration(
    metadata,
    config.client_id,
    undefined,
    secret === null ? client.None() : authenticate(secret),
  );
  complete[client.customFetch] = createProviderFetch({ ca, proxySettings });
  complete.timeout = PROVIDER_TIMEOUT_MS / 1_000;
  if (config.allow_insecure_issuer) client.allowInsecureRequests(complete);
  // Signatures are verified also where TLS vouches for the token already.
  client.enableNonRepudiationChecks(complete);
  return { client, configuration: complete, secret, atMs: nowMs };
};

const readSecret = async (config: OidcConfig): Promise<string | null> =>
  config.client_secret ?? (await readGiven(config.client_secret_path, 'client_secret_path'));

const readGiven = async (path: string | undefined, key: string): Promise<string | null> => {
  if (path === undefined) return null;
  try {
    return (await readFile(path, 'utf8')).trim();
  } catch (cause) {
    throw new TypeError(`access.oidc.${key}: cannot read ${path}`, { cause });
  }
};
