/**
 * The way to the identity provider and back: begun at one replica with a ticket, ended at any, once. Who came back is told; what follows from it is for
 * the sign-in and the link to say. See DESIGN.md for the order of the steps.
 */

import { addressOf } from '@quorate/client/endpoints';
import type { Role } from '@quorate/core/access/role';
import type { OidcConfig } from '@quorate/core/config/oidc-schema';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import type { AccessKeyPort } from '../sessions/signed-secrets';
import type { SessionsStore } from '../sessions/store';
import { roleOf } from './claims';
import { diagnoseMissingRole, logRejection } from './diagnosis';
import { createProvider, type Person } from './provider';
import { openTicket, sealTicket, TICKET_MS, type Ticket } from './ticket';

type ExchangeDeps = {
  /** Undefined: there is no provider. */
  readonly config: OidcConfig | undefined;
  /** Public addresses of all replicas: the only ones that the provider may send a browser back to. */
  readonly publicUrls: () => readonly string[];
  readonly proxySettings: ProxySettings;
  readonly sessions: Pick<SessionsStore, 'spend'>;
  readonly key: AccessKeyPort;
  readonly clock: Clock;
  readonly logger: Logger;
};
/** What the browser brings back. */
export type Finish = { readonly callbackUrl: string; readonly ticket: string };
/** An answer that belongs to its ticket; nothing is used up yet. */
export type Answer = { readonly ticket: Ticket; readonly search: string };
/** Somebody whom the provider vouches for, and the role that its claims give. */
export type Known = { readonly person: Person; readonly role: Role };

/** A ticket is remembered as used for longer than it is good, clocks that differ included. */
const SPENT_SECONDS = (2 * TICKET_MS) / 1_000;
/** Anyone can start a sign-in without being throttled, so rejected starts are logged at this interval at most. */
const START_LOG_INTERVAL_MS = 5_000;
const PATH = '/sign-in';

export const createExchange = (deps: ExchangeDeps) => {
  const { config } = deps;
  const provider =
    config === undefined
      ? null
      : createProvider({ config, clock: deps.clock, logger: deps.logger, proxySettings: deps.proxySettings });
  const requireOwnAddress = createAddressCheck(deps);
  const name = `${config?.issuer} ${config?.client_id}`;
  return {
    /** What people call the provider; null: there is none. */
    label: config?.label ?? null,

    /** Writes nothing. `linksFor`: see the ticket. Throws OIDC_UNAVAILABLE, INVALID_INPUT, LEARNER_READ_ONLY. */
    start: async (
      input: { returnTo: string; callbackUrl: string; linksFor: string | null },
      signal: AbortSignal,
    ): Promise<{ url: string; ticket: string }> => {
      if (provider === null) throw noProvider();
      const ticket: Ticket = {
        state: randomHex(16),
        nonce: randomHex(16),
        verifier: randomHex(32),
        redirectUri: requireOwnAddress(input.callbackUrl),
        returnTo: requireOwnPath(input.returnTo),
        linksFor: input.linksFor,
        expiresAtMs: deps.clock.now() + TICKET_MS,
      };
      const sealed = sealTicket(deps.key, name, ticket);
      return { url: await provider.authorizationUrl(ticket, signal), ticket: sealed };
    },

    /** Throws OIDC_REFUSED, OIDC_UNAVAILABLE, LEARNER_READ_ONLY. */
    open: (input: Finish): Answer => {
      if (provider === null) throw noProvider();
      const ticket = openTicket(deps, { provider: name, ticket: input.ticket, nowMs: deps.clock.now() });
      return { ticket, search: answerIn(deps, input.callbackUrl, ticket) };
    },

    /** Uses the answer up. Throws OIDC_REFUSED, also for somebody whom no group lets in, OIDC_UNAVAILABLE, NO_QUORUM. */
    redeem: async ({ ticket, search }: Answer, signal: AbortSignal): Promise<Known> => {
      if (provider === null || config === undefined) throw noProvider();
      await spend(deps, ticket, signal);
      const person = await provider.redeem(ticket, search, signal);
      const role = roleOf(person.claims, config);
      if (role !== null) return { person, role };
      logRejection(deps.logger, diagnoseMissingRole(person.claims, config));
      throw new AppError('OIDC_REFUSED', {
        message: 'you signed in at the identity provider, but none of your groups has a role in this cluster',
        hint: 'Ask an administrator for access. The log of this replica lists the groups that the identity provider sent and the groups that were expected.',
      });
    },

    /** Where a browser ends its session at the provider; null where the provider has no such address, or does not tell in time. */
    signOutUrl: async (idToken: string | null, signal: AbortSignal): Promise<string | null> =>
      provider?.signOutUrl(idToken, signal) ?? null,
  };
};
export type Exchange = ReturnType<typeof createExchange>;

/** Before anything is asked of the provider: a second use, wherever and whenever, finds it used. */
const spend = async ({ sessions, logger }: ExchangeDeps, { state }: Ticket, signal: AbortSignal): Promise<void> => {
  if (await sessions.spend({ id: `oidc-${state}`, by: randomHex(16), ttlSeconds: SPENT_SECONDS }, { signal })) return;
  logRejection(logger, {
    reason: 'the response from the identity provider was already used',
    hint: 'The page was reloaded or the response was replayed. Sign in again.',
  });
  throw new AppError('OIDC_REFUSED', { message: 'this sign-in response from the identity provider was already used' });
};

/** The query that the provider sent along. Throws OIDC_REFUSED for an answer to another sign-in, or at another address. */
const answerIn = ({ logger }: ExchangeDeps, callbackUrl: string, { redirectUri, state }: Ticket): string => {
  const url = URL.canParse(callbackUrl) ? new URL(callbackUrl) : null;
  const origin = new URL(redirectUri).origin;
  const stateMatches = url?.searchParams.getAll('state').join(' ') === state;
  if (url?.origin === origin && stateMatches) return url.search;
  logRejection(logger, {
    reason: 'the response from the identity provider does not match the sign-in that this browser started',
    received: { origin: url?.origin ?? null, stateMatches, error: url?.searchParams.get('error') ?? undefined },
    expected: { origin, stateMatches: true },
    hint: 'Sign in again in a single browser tab. If the origins differ, check the redirect URIs of the client at the provider.',
  });
  throw new AppError('OIDC_REFUSED', {
    message: 'the response from the identity provider does not match the sign-in that this browser started',
  });
};

/** The check returns the redirect URI if it belongs to a replica, and throws INVALID_INPUT otherwise. */
const createAddressCheck = ({ publicUrls, clock, logger }: ExchangeDeps) => {
  let nextLogAtMs = Number.NEGATIVE_INFINITY;
  return (callbackUrl: string): string => {
    const url = URL.canParse(callbackUrl) ? new URL(callbackUrl) : null;
    const allowed = publicUrls().map((known) => `${addressOf(known)}${PATH}`);
    if (url !== null && allowed.includes(url.href)) return url.href;
    if (clock.monotonic() >= nextLogAtMs) {
      nextLogAtMs = clock.monotonic() + START_LOG_INTERVAL_MS;
      logRejection(logger, {
        reason: 'the dashboard was opened at an address that no replica advertises',
        received: { redirectUri: url && url.origin + url.pathname },
        expected: { anyOf: allowed },
        hint: 'Open the dashboard at the advertised URL of a replica, or set listeners.public.advertise_url to the address that users open.',
      });
    }
    throw new AppError('INVALID_INPUT', {
      message: 'single sign-on works only at the advertised public URL of a replica; open the dashboard at that URL',
    });
  };
};

/** A path of our page, and nothing that a browser reads as another host. Throws INVALID_INPUT. */
const requireOwnPath = (path: string): string => {
  const base = 'http://page.invalid';
  const url = /^\/(?![/\\])/.test(path) && URL.canParse(path, base) ? new URL(path, base) : null;
  const own = `${url?.pathname}${url?.search}${url?.hash}`;
  if (url?.origin === base && /^\/(?!\/)/.test(own)) return own.startsWith(PATH) ? '/' : own;
  throw new AppError('INVALID_INPUT', { message: 'returnTo must be a path within the dashboard' });
};

const noProvider = (): AppError => new AppError('OIDC_UNAVAILABLE', { message: 'no identity provider is configured' });
