/** Signing in at the identity provider: what becomes of whoever came back from there. */

import type { OidcConfig } from '@quorate/core/config/oidc-schema';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { Logger } from '@quorate/kit/logger';
import type { Origin } from '../../../platform/rpc/actor';
import type { SessionMaker, SignedIn } from '../sessions/session-maker';
import { type AccessKeyPort, requireKey } from '../sessions/signed-secrets';
import type { Throttle } from '../sessions/throttle';
import { type AdmitDeps, type Admitted, admitPerson } from './admit-person';
import { logRejection } from './diagnosis';
import type { Exchange, Finish, Known } from './exchange';

type OidcSignInDeps = Omit<AdmitDeps, 'label'> & {
  /** Undefined: there is no provider. */
  readonly config: OidcConfig | undefined;
  readonly exchange: Pick<Exchange, 'label' | 'start' | 'open' | 'redeem'>;
  readonly maker: Pick<SessionMaker, 'begin'>;
  readonly throttle: Pick<Throttle, 'charge'>;
  readonly key: AccessKeyPort;
  readonly logger: Logger;
};
export type OidcSignedIn = SignedIn & {
  readonly returnTo: string;
  /** What the sign-in made of the user; null: nothing new. */
  readonly change: { readonly target: string; readonly before?: unknown; readonly after: unknown } | null;
};

const MAX_CONFLICTS = 8;

export const createOidcSignIn = (deps: OidcSignInDeps) => ({
  /** Writes nothing. Throws OIDC_UNAVAILABLE, INVALID_INPUT, LEARNER_READ_ONLY. */
  oidcStart: (
    input: { returnTo: string; callbackUrl: string },
    signal: AbortSignal,
  ): Promise<{ url: string; ticket: string }> => deps.exchange.start({ ...input, linksFor: null }, signal),

  /** Throws OIDC_REFUSED, OIDC_UNAVAILABLE, SETUP_NEEDED, RATE_LIMITED, LEARNER_READ_ONLY, NO_QUORUM. */
  oidcFinish: async (input: Finish, origin: Origin, signal: AbortSignal): Promise<OidcSignedIn> => {
    requireKey(deps.key);
    const charge = await deps.throttle.charge({ account: null, from: origin.from, isTrusted: false }, signal);
    try {
      const answer = deps.exchange.open(input);
      if (answer.ticket.linksFor !== null) {
        logRejection(deps.logger, {
          reason: 'the session that started account linking is no longer valid',
          hint: 'Sign in with the password and link the account again.',
        });
        throw new AppError('OIDC_REFUSED', {
          message: 'cannot link the account, because the user who started linking is no longer signed in',
          hint: 'Sign in, then link the account again on the Account page.',
        });
      }
      const signedIn = await begin(deps, { known: await deps.exchange.redeem(answer, signal), origin }, signal);
      await charge
        .clear(signal)
        .catch((error: unknown) =>
          deps.logger.warn({ err: error }, 'failed to reset the sign-in attempt counter after a successful sign-in'),
        );
      return { ...signedIn, returnTo: answer.ticket.returnTo };
    } catch (error) {
      if (!isAppError(error, 'OIDC_REFUSED')) await charge.refund(signal).catch(() => undefined);
      throw error;
    }
  },
});

type Begun = Omit<OidcSignedIn, 'returnTo'>;

const begin = async (
  deps: OidcSignInDeps,
  { known, origin }: { known: Known; origin: Origin },
  signal: AbortSignal,
): Promise<Begun> => {
  const admission = { ...known, followsClaims: deps.config?.role_map !== undefined };
  const how = { method: 'oidc', idToken: known.person.idToken, origin } as const;
  for (let conflicts = 0; conflicts < MAX_CONFLICTS; conflicts += 1) {
    const admitted = await admitPerson({ ...deps, label: deps.exchange.label ?? '' }, admission, signal);
    const signedIn = await deps.maker.begin(
      admitted.stored,
      { ...how, credentials: admitted.stored.credentials.value },
      signal,
    );
    if (signedIn !== null) return { ...signedIn, change: changeOf(admitted) };
  }
  throw new AppError('CONFLICT', { message: 'the account is being modified by another request; try again' });
};

const changeOf = ({ change }: Admitted): Begun['change'] =>
  change && { target: change.after.userName, before: change.before ?? undefined, after: change.after };
