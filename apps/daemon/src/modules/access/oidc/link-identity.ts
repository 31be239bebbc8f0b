/**
 * Links an OIDC identity to a user who has a password, so that the user can sign in with either. Linking and unlinking
 * both require the password and revoke the user's other sessions. Linking must be completed in the same session, by the
 * browser tab that holds the ticket.
 */

import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { ActorMutationContext } from '../../../platform/rpc/actor';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { AccessView } from '../authentication/access-view';
import type { SessionsStore } from '../definitions/session';
import { type StoredUser, type UserRecord, type UsersStore, withoutIdentityLink } from '../definitions/user';
import { saveWithNewEpoch } from '../sessions/revoke-sessions';
import { loadCallerAccount, type PasswordCheckDeps, verifyPassword } from '../users/account';
import { logRejection } from './diagnosis';
import type { CallbackInput, OidcExchange } from './exchange';

type LinkDeps = PasswordCheckDeps & {
  readonly view: AccessView;
  readonly users: UsersStore;
  readonly store: SessionsStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'warn'>;
  readonly exchange: Pick<OidcExchange, 'start' | 'verifyResponse' | 'redeem'>;
};
/** The number of revoked sessions, and the change for the audit log (null if nothing changed). */
export type LinkResult = {
  readonly revoked: number;
  readonly change: { readonly target: string; readonly before: UserRecord; readonly after: UserRecord } | null;
};

const ACCOUNT_PAGE_PATH = '/account';

export const createIdentityLink = (deps: LinkDeps) => ({
  /**
   * Verifies the password and returns the provider's authorization URL and a ticket. Does not change the user.
   *
   * @throws AppError `SIGN_IN_REFUSED` for a wrong password, `PASSWORD_CHANGE_REQUIRED` for a temporary password,
   *   `CONFLICT` if the account is already linked, and the errors of starting an OIDC sign-in.
   */
  beginIdentityLink: async (
    input: { password: string; callbackUrl: string },
    mutation: ActorMutationContext,
  ): Promise<{ url: string; ticket: string }> => {
    const stored = await loadCallerAccount(deps, mutation);
    requireUnlinked(stored);
    await verifyPassword(deps, { stored, password: input.password }, mutation);
    // An administrator also knows a temporary password, and could use it to link an identity and keep access.
    if (stored.credentials.value.mustChangePassword)
      throw new AppError('PASSWORD_CHANGE_REQUIRED', {
        message: 'change the temporary password set by an administrator before you link the account',
      });
    return deps.exchange.start(
      { returnTo: ACCOUNT_PAGE_PATH, callbackUrl: input.callbackUrl, linksFor: mutation.actor.sessionId },
      mutation.signal,
    );
  },

  /**
   * Completes the link with the provider's response.
   *
   * @throws AppError `OIDC_REFUSED` (also if another session started the link), `IDENTITY_TAKEN`, `CONFLICT` or
   *   `OIDC_UNAVAILABLE`.
   */
  confirmIdentityLink: async (input: CallbackInput, mutation: ActorMutationContext): Promise<LinkResult> => {
    const { actor, idempotency, signal } = mutation;
    const currentUser = await loadCallerAccount(deps, mutation);
    const response = deps.exchange.verifyResponse(input);
    if (response.ticket.linksFor === null || response.ticket.linksFor !== actor.sessionId) {
      logRejection(deps.logger, {
        reason: 'account linking was started in a different session',
        received: { user: actor.name },
        hint: 'Link the account again in a single browser tab.',
      });
      throw new AppError('OIDC_REFUSED', {
        message: 'account linking was started in a different session',
        hint: 'Link the account again on the Account page.',
      });
    }
    // Tickets are issued only to unlinked users, so an earlier attempt of this request must have created the link.
    if (idempotency.isRetry && currentUser.user.value.oidcSubject !== null) return { revoked: 0, change: null };
    const { identity } = await deps.exchange.redeem(response, signal);
    return retryOnConflict({ signal }, async () => {
      const stored = await loadCallerAccount(deps, mutation);
      requireUnlinked(stored);
      const owner = await deps.users.byOidcSubject(identity.subject, signal);
      if (owner !== null) {
        const linkedTo = owner.user.value.userName;
        const received = { subject: identity.subject, user: actor.name, linkedTo };
        logRejection(deps.logger, {
          reason: 'the identity belongs to another user',
          received,
          hint: `Delete the user ${linkedTo}, or sign in as that user.`,
        });
        throw identityTakenError(linkedTo);
      }
      const result = await saveLink(
        deps,
        { stored, record: { ...stored.user.value, oidcSubject: identity.subject, linkedAtMs: deps.clock.now() } },
        mutation,
      );
      return result ?? RETRY;
    });
  },

  /**
   * Removes the link. Succeeds if the account is not linked.
   *
   * @throws AppError `SIGN_IN_REFUSED` for a wrong password, or `CONFLICT` if the user has no password.
   */
  removeIdentityLink: (input: { password: string }, mutation: ActorMutationContext): Promise<LinkResult> =>
    retryOnConflict({ signal: mutation.signal }, async (attempt) => {
      const stored = await loadCallerAccount(deps, mutation);
      if (stored.credentials.value.password === null)
        throw new AppError('CONFLICT', {
          message: 'cannot unlink the identity provider, because this account has no password',
          hint: 'Ask an administrator to reset your password, then unlink the identity provider.',
        });
      if (attempt === 1) await verifyPassword(deps, { stored, password: input.password }, mutation);
      if (stored.user.value.oidcSubject === null) return { revoked: 0, change: null };
      const result = await saveLink(deps, { stored, record: withoutIdentityLink(stored.user.value) }, mutation);
      return result ?? RETRY;
    }),
});

/**
 * Saves the user and revokes the other sessions. Returns null if the user, the credentials or the subject's index key
 * changed concurrently.
 */
const saveLink = async (
  deps: LinkDeps,
  { stored, record }: { stored: StoredUser; record: UserRecord },
  { actor, signal }: ActorMutationContext,
): Promise<LinkResult | null> => {
  const { user, credentials } = stored;
  const update = {
    stored: credentials,
    credentials: credentials.value,
    keep: actor.sessionId,
    user: { stored: user, record },
  };
  const result = await saveWithNewEpoch(deps, update, signal);
  return result && { ...result, change: { target: record.userName, before: user.value, after: record } };
};

const requireUnlinked = ({ user }: StoredUser): void => {
  if (user.value.oidcSubject !== null)
    throw new AppError('CONFLICT', {
      message: 'this account is already linked to an identity provider; unlink the account first',
    });
};

const identityTakenError = (userName: string): AppError =>
  new AppError('IDENTITY_TAKEN', {
    message: `this single sign-on identity is already linked to user ${userName}`,
    data: { userName },
  });
