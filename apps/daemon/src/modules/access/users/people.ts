/** Everything of this room that is about people: how they come in, what they are, what they change of their own. */

import type { Session } from '@quorate/core/api/access';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { Actor, ActorChange } from '../../../platform/rpc/actor';
import type { AccessView } from '../authentication/access-view';
import { IDLE_MS, isLive } from '../authentication/authenticate';
import type { LastUsed } from '../authentication/last-used';
import { newestFirst } from '../authentication/ordered-table';
import { createIdentities, type OidcGiven } from '../oidc/identities';
import { createOwnPasskeys } from '../passkeys/own-passkeys';
import { createContinueSession } from '../sessions/continue-session';
import { endSessions } from '../sessions/end-sessions';
import { createSessionMaker, type SignedIn } from '../sessions/session-maker';
import { createSignIn, isAtHome } from '../sessions/sign-in';
import type { AccessKeyPort } from '../sessions/signed-secrets';
import type { SessionRow, SessionsStore } from '../sessions/store';
import { createThrottle } from '../sessions/throttle';
import type { AccessStores } from '../stores';
import { createAccount } from './account';
import { createListing, describeSession, type PageEnd, type PageWish, pageOf } from './describe';
import { createPasswordHasher, type PasswordHasher } from './password-hash';
import { createSetup } from './setup';
import type { UsersStore } from './store';
import { createUsers } from './users';

type PeopleDeps = {
  readonly stores: AccessStores;
  readonly view: AccessView;
  readonly lastUsed: LastUsed;
  readonly key: AccessKeyPort;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly replicas: () => SignedIn['answer']['replicas'];
  readonly hasher?: PasswordHasher | undefined;
  readonly accessTokenMs?: number | undefined;
  readonly oidc: OidcGiven;
  readonly passkeyDomain: string | undefined;
};

export const createPeople = (deps: PeopleDeps) => {
  const { stores, view, lastUsed, key, clock, logger } = deps;
  const { users } = stores;
  const hasher = deps.hasher ?? createPasswordHasher();
  const throttle = createThrottle({ store: stores.throttle, clock, logger });
  const maker = createSessionMaker({ ...deps, users, sessions: stores.sessions });
  const common = { view, users, hasher, throttle, key, clock };
  const setup = createSetup({ ...common, setup: stores.setup, maker });
  const { end, list, revoke } = createSessions({ view, store: stores.sessions, users, lastUsed, clock });
  const own = {
    ...common,
    store: stores.sessions,
    isAtHome: (userName: string, from: string) => isAtHome({ view, clock, lastUsed }, userName, from),
  };
  const identities = createIdentities({
    ...own,
    ...deps.oidc,
    maker,
    logger: logger.child({ issuer: deps.oidc.config?.issuer }),
    end,
  });
  const withPasskeys = { ...own, domain: deps.passkeyDomain, publicUrls: deps.oidc.publicUrls };
  return {
    session: {
      /** Open to everybody. */
      options: () => ({ needsSetup: !view.hasAdmin(), oidc: identities.offer }),
      setup: setup.setup,
      ...createSignIn({ ...withPasskeys, maker, lastUsed, logger }),
      ...createContinueSession({
        view,
        sessions: stores.sessions,
        maker,
        lastUsed,
        key,
        clock,
        replicas: deps.replicas,
      }),
      ...identities.session,
    },
    account: { ...createAccount(own), ...identities.account, ...createOwnPasskeys(withPasskeys) },
    users: createUsers({ ...common, store: stores.sessions, apiTokens: stores.apiTokens, setup }),
    sessions: { list, revoke },
  };
};

/** Sessions as people see them: listed and ended. */
type SessionsDeps = {
  readonly view: AccessView;
  readonly store: SessionsStore;
  readonly users: UsersStore;
  readonly lastUsed: LastUsed;
  readonly clock: Pick<Clock, 'now'>;
};

/** Live ones, newest first. `all` is for administrators; throws FORBIDDEN for others. */
const createList = (deps: SessionsDeps) => {
  const { view, lastUsed } = deps;
  const listed = createListing(deps, () => {
    const rows = view
      .inOrder()
      .sessions()
      .map(({ value }) => value)
      .filter((row) => isLive(deps, row));
    const untilMs = rows.reduce(
      (first, row) => Math.min(first, row.expiresAtMs, lastUsed.ofSession(row) + IDLE_MS),
      Number.POSITIVE_INFINITY,
    );
    return {
      rows,
      untilMs,
      textsOf: (row) => [view.users().get(row.userId)?.value.userName, row.from, row.agent, row.id],
    };
  });
  return (input: PageWish & { all: boolean }, actor: Actor): { sessions: Session[] } & PageEnd => {
    if (input.all && actor.role !== 'admin')
      throw new AppError('FORBIDDEN', { message: "only administrators can list other users' sessions" });
    const found = input.all ? listed(input.search) : listed(input.search).filter((row) => isOwn(row, actor));
    const { rows: shown, ...end } = pageOf(found, input, newestFirst);
    return { sessions: shown.map((row) => describeSession(deps, row, actor.sessionId)), ...end };
  };
};

const createSessions = (deps: SessionsDeps) => ({
  list: createList(deps),

  /** Throws NOT_FOUND, also for the session of somebody else. One that is gone already is no error for a repeated request. */
  revoke: async (id: string, { actor, once, signal }: ActorChange): Promise<{ revoked: number }> => {
    const row = (deps.view.sessions().get(id) ?? (await deps.store.get(id, signal)))?.value;
    if (!row && once.isRepeat) return { revoked: 0 };
    if (!row || !(actor.role === 'admin' || isOwn(row, actor)))
      throw new AppError('NOT_FOUND', { message: `session ${id} does not exist`, data: { id } });
    return removeOne(deps, id, signal);
  },

  /** The session of the caller, or all of the user. */
  end: async (actor: Actor, everywhere: boolean, signal: AbortSignal): Promise<{ revoked: number }> => {
    if (actor.sessionId === null || actor.id === null) return { revoked: 0 };
    return everywhere ? endSessions(deps, { userId: actor.id }, signal) : removeOne(deps, actor.sessionId, signal);
  },
});

const isOwn = (row: SessionRow, actor: Actor): boolean => actor.kind === 'session' && row.userId === actor.id;

const removeOne = async (
  { view, store }: SessionsDeps,
  id: string,
  signal: AbortSignal,
): Promise<{ revoked: number }> => {
  const { removed, revision } = await store.remove([id], { signal });
  await view.settle(revision, signal);
  return { revoked: removed.length };
};
