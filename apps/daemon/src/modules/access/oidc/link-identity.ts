/**
 * A user with a password gets a second way in: whoever the identity provider vouches for. Begun with the password, ended in the same session by the
 * browser tab that holds the ticket, and undone with the password again. Each ends all other sessions of the user, as a new password does.
 */

import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { ActorChange } from '../../../platform/rpc/actor';
import type { AccessView } from '../authentication/access-view';
import { saveWithNewEpoch } from '../sessions/end-sessions';
import type { SessionsStore } from '../sessions/store';
import { ownOf, type ProofDeps, proveIdentity } from '../users/account';
import type { StoredUser, UserRow, UsersStore } from '../users/store';
import { logRejection } from './diagnosis';
import type { Exchange, Finish } from './exchange';

type LinkDeps = ProofDeps & {
  readonly view: AccessView;
  readonly users: UsersStore;
  readonly store: SessionsStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'warn'>;
  readonly exchange: Pick<Exchange, 'start' | 'open' | 'redeem'>;
};
/** `change`: for the audit log; null when nothing had to be done. */
export type LinkChanged = {
  readonly revoked: number;
  readonly change: { readonly target: string; readonly before: UserRow; readonly after: UserRow } | null;
};

const PAGE = '/account';

export const createIdentityLink = (deps: LinkDeps) => ({
  /** Writes nothing. Throws SIGN_IN_REFUSED, PASSWORD_CHANGE_REQUIRED, CONFLICT for a user that is linked already, and what a sign-in at the provider throws. */
  beginIdentityLink: async (
    input: { password: string; callbackUrl: string },
    change: ActorChange,
  ): Promise<{ url: string; ticket: string }> => {
    const stored = await ownOf(deps, change);
    requireUnlinked(stored);
    await proveIdentity(deps, { stored, password: input.password }, change);
    // Somebody else knows it still, and would keep a way in.
    if (stored.credentials.value.mustChangePassword)
      throw new AppError('PASSWORD_CHANGE_REQUIRED', {
        message: 'change the temporary password set by an administrator before you link the account',
      });
    return deps.exchange.start(
      { returnTo: PAGE, callbackUrl: input.callbackUrl, linksFor: change.actor.sessionId },
      change.signal,
    );
  },

  /** Throws OIDC_REFUSED, also in another session than the one that began, IDENTITY_TAKEN, CONFLICT, OIDC_UNAVAILABLE. */
  confirmIdentityLink: async (input: Finish, change: ActorChange): Promise<LinkChanged> => {
    const { actor, once, signal } = change;
    const present = await ownOf(deps, change);
    const answer = deps.exchange.open(input);
    if (answer.ticket.linksFor === null || answer.ticket.linksFor !== actor.sessionId) {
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
    // An earlier try of the same request did it: the ticket was given to a user without a link.
    if (once.isRepeat && present.user.value.oidcSubject !== null) return { revoked: 0, change: null };
    const { person } = await deps.exchange.redeem(answer, signal);
    for (;;) {
      const stored = await ownOf(deps, change);
      requireUnlinked(stored);
      const owner = await deps.users.byOidcSubject(person.subject, signal);
      if (owner !== null) {
        const linkedTo = owner.user.value.userName;
        const received = { subject: person.subject, user: actor.name, linkedTo };
        logRejection(deps.logger, {
          reason: 'the identity belongs to another user',
          received,
          hint: `Delete the user ${linkedTo}, or sign in as that user.`,
        });
        throw identityTaken(linkedTo);
      }
      const done = await save(
        deps,
        { stored, row: { ...stored.user.value, oidcSubject: person.subject, linkedAtMs: deps.clock.now() } },
        change,
      );
      if (done !== null) return done;
    }
  },

  /** No link is no error. Throws SIGN_IN_REFUSED, CONFLICT for a user without a password. */
  removeIdentityLink: async (input: { password: string }, change: ActorChange): Promise<LinkChanged> => {
    for (let isProven = false; ; isProven = true) {
      const stored = await ownOf(deps, change);
      if (stored.credentials.value.password === null)
        throw new AppError('CONFLICT', {
          message: 'cannot unlink the identity provider, because this account has no password',
          hint: 'Ask an administrator to reset your password, then unlink the identity provider.',
        });
      if (!isProven) await proveIdentity(deps, { stored, password: input.password }, change);
      if (stored.user.value.oidcSubject === null) return { revoked: 0, change: null };
      const done = await save(deps, { stored, row: unlinked(stored.user.value) }, change);
      if (done !== null) return done;
    }
  },
});

/** The user without its subject at the identity provider. */
export const unlinked = ({ linkedAtMs: _, ...row }: UserRow): UserRow => ({ ...row, oidcSubject: null });

/** Null: the user, the credentials or the subject were changed by somebody else meanwhile. */
const save = async (
  deps: LinkDeps,
  { stored, row }: { stored: StoredUser; row: UserRow },
  { actor, signal }: ActorChange,
): Promise<LinkChanged | null> => {
  const { user, credentials } = stored;
  const saving = {
    stored: credentials,
    credentials: credentials.value,
    keep: actor.sessionId,
    user: { stored: user, row },
  };
  const done = await saveWithNewEpoch(deps, saving, signal);
  return done && { ...done, change: { target: row.userName, before: user.value, after: row } };
};

const requireUnlinked = ({ user }: StoredUser): void => {
  if (user.value.oidcSubject !== null)
    throw new AppError('CONFLICT', {
      message: 'this account is already linked to an identity provider; unlink the account first',
    });
};

const identityTaken = (userName: string): AppError =>
  new AppError('IDENTITY_TAKEN', {
    message: `this single sign-on identity is already linked to user ${userName}`,
    data: { userName },
  });
