/**
 * Assembles the user-facing parts of the access service: sign-in, account settings, user administration and session
 * management.
 */

import type { Session } from '@quorate/core/api/access';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { type Actor, type ActorMutationContext, managesAccess } from '../../platform/rpc/actor';
import type { AccessView } from './authentication/access-view';
import { isSessionActive, SESSION_IDLE_TIMEOUT_MS } from './authentication/authenticate';
import type { LastUsedTracker } from './authentication/last-used';
import { newestFirst } from './authentication/ordered-table';
import type { AccessKeyGetter } from './authentication/signed-secrets';
import type { SessionRecord, SessionsStore } from './definitions/session';
import type { UsersStore } from './definitions/user';
import { createSingleSignOn, type OidcOptions } from './oidc/single-sign-on';
import { createAccountPasskeys } from './passkeys/account-passkeys';
import type { CheckRoles } from './project-members/role-check';
import { createContinueSession } from './sessions/continue-session';
import { revokeAllSessions } from './sessions/revoke-sessions';
import { createSessionIssuer, type SignInResult } from './sessions/session-issuer';
import { createThrottle } from './sessions/throttle';
import { createSignIn, hasSessionFrom } from './sign-in/sign-in';
import type { AccessStores } from './stores';
import { createAccount } from './users/account';
import { createListing, describeSession, type PageInfo, type PageRequest, paginate } from './users/describe';
import { createPasswordHasher, type PasswordHasher } from './users/password-hash';
import { createSetup, verifySetupSecret } from './users/setup';
import { createUsersService } from './users/users';

type UserServicesDeps = {
  readonly stores: AccessStores;
  readonly view: AccessView;
  readonly checkRoles: CheckRoles;
  readonly lastUsed: LastUsedTracker;
  readonly key: AccessKeyGetter;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly replicas: () => SignInResult['response']['replicas'];
  readonly hasher?: PasswordHasher | undefined;
  readonly accessTokenMs?: number | undefined;
  readonly oidc: OidcOptions;
  readonly passkeyDomain: () => string | undefined;
};

/** Creates the `session`, `account`, `users` and `sessions` services that the API routers call. */
export const createUserServices = (deps: UserServicesDeps) => {
  const { stores, view, lastUsed, key, clock, logger } = deps;
  const { users } = stores;
  const hasher = deps.hasher ?? createPasswordHasher();
  const throttle = createThrottle({ store: stores.throttle, clock, logger });
  const sessionIssuer = createSessionIssuer({ ...deps, users, sessions: stores.sessions });
  const commonDeps = { view, users, hasher, throttle, key, clock, checkRoles: deps.checkRoles };
  const setup = createSetup({ ...commonDeps, setup: stores.setup, sessionIssuer });
  const { end, list, revoke } = createSessions({ view, store: stores.sessions, users, lastUsed, clock });
  const accountDeps = {
    ...commonDeps,
    store: stores.sessions,
    hasSessionFrom: (userName: string, from: string) => hasSessionFrom({ view, clock, lastUsed }, userName, from),
  };
  const singleSignOn = createSingleSignOn({
    ...accountDeps,
    ...deps.oidc,
    sessionIssuer,
    logger,
    end,
  });
  const passkeyDeps = { ...accountDeps, domain: deps.passkeyDomain, publicUrls: deps.oidc.publicUrls };
  return {
    session: {
      /** Returns the available sign-in methods. Requires no authentication. */
      options: () => ({ needsSetup: !view.hasAdmin(), oidc: singleSignOn.getSignInOption() }),
      setup: setup.setup,
      ...createSignIn({ ...passkeyDeps, sessionIssuer, lastUsed, logger }),
      ...createContinueSession({
        view,
        sessions: stores.sessions,
        sessionIssuer,
        lastUsed,
        key,
        clock,
        replicas: deps.replicas,
      }),
      ...singleSignOn.session,
    },
    account: { ...createAccount(accountDeps), ...singleSignOn.account, ...createAccountPasskeys(passkeyDeps) },
    users: createUsersService({ ...commonDeps, store: stores.sessions, apiTokens: stores.apiTokens, setup }),
    sessions: { list, revoke },
    verifySetupSecret: (secret: string, caller: Parameters<typeof verifySetupSecret>[2]) =>
      verifySetupSecret({ ...commonDeps, setup: stores.setup }, secret, caller),
  };
};

type SessionsDeps = {
  readonly view: AccessView;
  readonly store: SessionsStore;
  readonly users: UsersStore;
  readonly lastUsed: LastUsedTracker;
  readonly clock: Pick<Clock, 'now'>;
};

/**
 * Creates the function that lists active sessions, newest first. It throws `FORBIDDEN` if a caller other than an
 * administrator requests `all` sessions.
 */
const createSessionList = (deps: SessionsDeps) => {
  const { view, lastUsed } = deps;
  const searchSessions = createListing(deps, () => {
    const rows = view
      .inOrder()
      .sessions()
      .map(({ value }) => value)
      .filter((record) => isSessionActive(deps, record));
    const untilMs = rows.reduce(
      (earliestMs, record) =>
        Math.min(earliestMs, record.expiresAtMs, lastUsed.getSessionLastUse(record) + SESSION_IDLE_TIMEOUT_MS),
      Number.POSITIVE_INFINITY,
    );
    return {
      rows,
      untilMs,
      getSearchTexts: (record) => [
        view.users().get(record.userId)?.value.userName,
        record.from,
        record.agent,
        record.id,
      ],
    };
  });
  return (input: PageRequest & { all: boolean }, actor: Actor): { sessions: Session[] } & PageInfo => {
    if (input.all && !managesAccess(actor))
      throw new AppError('FORBIDDEN', {
        message: "only administrators can list other users' sessions",
        hint: 'Use the admin role. An API token with scopes also needs the scope access.',
      });
    const visible = input.all
      ? searchSessions(input.search)
      : searchSessions(input.search).filter((record) => belongsToCaller(record, actor));
    const { rows: pageRows, ...pageInfo } = paginate(visible, input, newestFirst);
    return { sessions: pageRows.map((record) => describeSession(deps, record, actor.sessionId)), ...pageInfo };
  };
};

const createSessions = (deps: SessionsDeps) => ({
  list: createSessionList(deps),

  /**
   * Revokes a session. A retry succeeds if the session is already deleted.
   *
   * @throws AppError `NOT_FOUND` if the session does not exist or the caller may not see it.
   */
  revoke: async (id: string, { actor, idempotency, signal }: ActorMutationContext): Promise<{ revoked: number }> => {
    const record = (deps.view.sessions().get(id) ?? (await deps.store.get(id, signal)))?.value;
    if (!record && idempotency.isRetry) return { revoked: 0 };
    if (!record || !(managesAccess(actor) || belongsToCaller(record, actor)))
      throw new AppError('NOT_FOUND', { message: `session ${id} does not exist`, data: { id } });
    return removeSession(deps, id, signal);
  },

  /** Signs out of the caller's session, or of all of the user's sessions if `everywhere` is true. */
  end: async (actor: Actor, everywhere: boolean, signal: AbortSignal): Promise<{ revoked: number }> => {
    if (actor.sessionId === null || actor.id === null) return { revoked: 0 };
    return everywhere
      ? revokeAllSessions(deps, { userId: actor.id }, signal)
      : removeSession(deps, actor.sessionId, signal);
  },
});

const belongsToCaller = (record: SessionRecord, actor: Actor): boolean =>
  actor.kind === 'session' && record.userId === actor.id;

const removeSession = async (
  { view, store }: SessionsDeps,
  id: string,
  signal: AbortSignal,
): Promise<{ revoked: number }> => {
  const { removed, revision } = await store.remove([id], { signal });
  await view.waitForRevision(revision, signal);
  return { revoked: removed.length };
};
