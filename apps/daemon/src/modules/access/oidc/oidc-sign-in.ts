/**
 * Signs users in with OIDC. After the authorization code flow has verified an identity, this file finds or creates the
 * user and starts a session.
 */

import type { OidcConfig } from '@quorate/core/config/oidc-schema';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { Logger } from '@quorate/kit/logger';
import type { Origin } from '../../../platform/rpc/actor';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import { type AccessKeyGetter, requireKey } from '../authentication/signed-secrets';
import type { SessionIssuer, SignInResult } from '../sessions/session-issuer';
import type { Throttle } from '../sessions/throttle';
import { logRejection } from './diagnosis';
import type { AuthorizedIdentity, CallbackInput, OidcExchange } from './exchange';
import { type ProvisionDeps, type ProvisionResult, provisionUser } from './provision-user';

type OidcSignInDeps = Omit<ProvisionDeps, 'label'> & {
  /** Returns the identity provider's configuration, or undefined if single sign-on is disabled. */
  readonly getConfig: () => OidcConfig | undefined;
  readonly exchange: Pick<OidcExchange, 'label' | 'start' | 'verifyResponse' | 'redeem'>;
  readonly sessionIssuer: Pick<SessionIssuer, 'startSession'>;
  readonly throttle: Pick<Throttle, 'countAttempt'>;
  readonly key: AccessKeyGetter;
  readonly logger: Logger;
};
/** The new session, and the dashboard path to which the browser returns. */
export type OidcSignInResult = SignInResult & {
  readonly returnTo: string;
  /** The creation or role change of the user, for the audit log, or null if the user did not change. */
  readonly change: { readonly target: string; readonly before?: unknown; readonly after: unknown } | null;
};

const MAX_CONFLICTS = 8;

export const createOidcSignIn = (deps: OidcSignInDeps) => ({
  /**
   * Returns the provider's authorization URL and a ticket for the browser, without writing to etcd.
   *
   * @throws AppError `OIDC_UNAVAILABLE`, `INVALID_INPUT` or `LEARNER_READ_ONLY`.
   */
  oidcStart: (
    input: { returnTo: string; callbackUrl: string },
    signal: AbortSignal,
  ): Promise<{ url: string; ticket: string }> => deps.exchange.start({ ...input, linksFor: null }, signal),

  /**
   * Completes the sign-in with the provider's response. Only `OIDC_REFUSED` counts as a failed attempt of the caller's
   * IP address.
   *
   * @throws AppError `OIDC_REFUSED`, `OIDC_UNAVAILABLE`, `SETUP_NEEDED`, `RATE_LIMITED`, `LEARNER_READ_ONLY` or
   *   `NO_QUORUM`.
   */
  oidcFinish: async (input: CallbackInput, origin: Origin, signal: AbortSignal): Promise<OidcSignInResult> => {
    requireKey(deps.key);
    const attempt = await deps.throttle.countAttempt({ account: null, from: origin.from, isTrusted: false }, signal);
    try {
      const response = deps.exchange.verifyResponse(input);
      if (response.ticket.linksFor !== null) {
        logRejection(deps.logger, {
          reason: 'the session that started account linking is no longer valid',
          hint: 'Sign in with the password and link the account again.',
        });
        throw new AppError('OIDC_REFUSED', {
          message: 'cannot link the account, because the user who started linking is no longer signed in',
          hint: 'Sign in, then link the account again on the Account page.',
        });
      }
      const signedIn = await startOidcSession(
        deps,
        { authorized: await deps.exchange.redeem(response, signal), origin },
        signal,
      );
      await attempt
        .clear(signal)
        .catch((error: unknown) =>
          deps.logger.warn({ err: error }, 'failed to reset the sign-in attempt counter after a successful sign-in'),
        );
      return { ...signedIn, returnTo: response.ticket.returnTo };
    } catch (error) {
      if (!isAppError(error, 'OIDC_REFUSED')) await attempt.refund(signal).catch(() => undefined);
      throw error;
    }
  },
});

type StartedSession = Omit<OidcSignInResult, 'returnTo'>;

const startOidcSession = async (
  deps: OidcSignInDeps,
  { authorized, origin }: { authorized: AuthorizedIdentity; origin: Origin },
  signal: AbortSignal,
): Promise<StartedSession> => {
  const request = { ...authorized, syncsRole: deps.getConfig()?.role_map !== undefined };
  const sessionOptions = { method: 'oidc', idToken: authorized.identity.idToken, origin } as const;
  return retryOnConflict({ signal, maxAttempts: MAX_CONFLICTS }, async () => {
    const provisioned = await provisionUser({ ...deps, label: deps.exchange.label ?? '' }, request, signal);
    const signedIn = await deps.sessionIssuer.startSession(
      provisioned.stored,
      { ...sessionOptions, credentials: provisioned.stored.credentials.value },
      signal,
    );
    return signedIn !== null ? { ...signedIn, change: toAuditChange(provisioned) } : RETRY;
  });
};

const toAuditChange = ({ change }: ProvisionResult): StartedSession['change'] =>
  change && { target: change.after.userName, before: change.before ?? undefined, after: change.after };
