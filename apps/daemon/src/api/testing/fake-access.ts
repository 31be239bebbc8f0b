/** Fake access services for API tests, with one token for each kind of caller, one user and one session. */
import type { ApiToken, Session, User } from '@quorate/core/api/access';
import type { SessionResponse } from '@quorate/core/api/session';
import { AppError } from '@quorate/core/errors/app-error';
import { createFeed } from '@quorate/kit/feed';
import type { AccessPorts } from '../../modules/access/access';
import type { SignInResult } from '../../modules/access/sessions/session-issuer';
import type { Actor } from '../../platform/rpc/actor';

const CHALLENGE = { ticket: 'qs1.ticket', challenge: 'AQID', rpId: 'quorate.example.net' };
const PASSKEY = {
  id: '5f1c09a2b7d4',
  name: 'laptop',
  rpId: CHALLENGE.rpId,
  isVerifying: true,
  createdAt: '2026-06-01T08:00:00.000Z',
  lastUsedAt: null,
};

/** Builds an authenticated caller. The default is an API token with the admin role. */
export const actor = (overrides: Partial<Actor> = {}): Actor => ({
  kind: 'api-token',
  name: 'ci',
  from: '127.0.0.1',
  role: 'admin',
  projectRoles: {},
  scopes: null,
  id: 'k3v9x2m4qd',
  sessionId: null,
  mustChangePassword: false,
  ...overrides,
});

/** An API token with the admin role. The next two tokens have the operator and viewer roles. */
export const ADMIN_TOKEN = 'qrt_api_admin';
export const OPERATOR_TOKEN = 'qrt_api_operator';
export const VIEWER_TOKEN = 'qrt_api_viewer';
/** An administrator's API token that is limited to the `join-tokens` scope. */
export const SCOPED_TOKEN = 'qrt_api_scoped';
/** The access token of the user ada's session. */
export const ACCESS_TOKEN = 'qrt_access_ada';
/** The access token of a user who must change their password. */
export const RESET_TOKEN = 'qrt_access_reset';
/** The access token of a session that has ended. */
export const ENDED_TOKEN = 'qrt_access_ended';
/** An expired access token of a session that is still valid. */
export const EXPIRED_TOKEN = 'qrt_access_expired';
export const COOKIE = 'qrt_session_ada';

const ada = actor({ kind: 'session', name: 'ada', id: 'u-ada', sessionId: 's-ada' });
const callers: Readonly<Record<string, Actor>> = {
  [ADMIN_TOKEN]: actor(),
  [OPERATOR_TOKEN]: actor({ role: 'operator' }),
  [VIEWER_TOKEN]: actor({ role: 'viewer' }),
  [SCOPED_TOKEN]: actor({ scopes: ['join-tokens'] }),
  [ACCESS_TOKEN]: ada,
  [RESET_TOKEN]: { ...ada, mustChangePassword: true },
};

/** Builds a user. The default is the administrator ada. */
export const user = (overrides: Partial<User> = {}): User => ({
  id: 'u-ada',
  userName: 'ada',
  displayName: 'Ada',
  role: 'admin',
  projectRoles: {},
  state: 'active',
  lockedUntil: null,
  hasPassword: true,
  hasTwoFactor: false,
  mustChangePassword: false,
  oidcSubject: null,
  createdAt: '2026-01-02T03:04:05.000Z',
  createdBy: 'setup',
  lastSignInAt: null,
  etag: '7',
  ...overrides,
});

const sessionResponse: SessionResponse = {
  user: {
    id: 'u-ada',
    userName: 'ada',
    displayName: 'Ada',
    role: 'admin',
    projectRoles: {},
    hasTwoFactor: false,
    mustChangePassword: false,
    hasPassword: true,
    hasIdentity: false,
  },
  sessionId: 's-ada',
  accessToken: ACCESS_TOKEN,
  accessTokenExpiresAt: '2026-01-02T03:14:05.000Z',
  sessionExpiresAt: '2026-01-09T03:04:05.000Z',
  transferCode: 'qrt_handover_ada',
  replicas: [{ name: 'n1', publicUrl: 'https://n1.example:8080', isSelf: true }],
};
const signedIn: SignInResult = { response: sessionResponse, cookie: COOKIE, maxAgeSeconds: 604_800 };
const session: Session = {
  id: 's-ada',
  userId: 'u-ada',
  userName: 'ada',
  isCurrent: true,
  createdAt: '2026-01-02T03:04:05.000Z',
  lastUsedAt: '2026-01-02T03:04:05.000Z',
  idleExpiresAt: '2026-01-02T15:04:05.000Z',
  expiresAt: '2026-01-09T03:04:05.000Z',
  from: '127.0.0.1',
  agent: 'unknown',
  method: 'password',
};
const token: ApiToken = {
  id: 'k3v9x2m4qd',
  name: 'ci',
  role: 'operator',
  projectRoles: {},
  inheritsProjectRoles: false,
  scopes: null,
  state: 'active',
  createdAt: '2026-01-02T03:04:05.000Z',
  createdBy: 'ada',
  parentId: null,
  expiresAt: null,
  lastUsedAt: null,
  lastUsedFrom: null,
};

export type FakeAccess = AccessPorts & {
  /** Ends ada's session, like a sign-out on another replica. */
  readonly endSession: () => void;
  readonly setNeedsSetup: (isNeeded: boolean) => void;
};

/** Creates the fake access services. `record` logs a call and returns its result. */
export const fakeAccess = (record: <T>(name: string, args: unknown[], result: T) => T): FakeAccess => {
  let isEnded = false;
  const version = createFeed(0);
  let needsSetup = false;
  const tickets: { readonly caller: Actor; readonly purpose: string }[] = [];
  const usedTickets = new Set<string>();
  const sessionEndedError = (): AppError =>
    new AppError('SESSION_EXPIRED', {
      message: 'the session has expired or was signed out',
      data: { reason: 'session-ended' },
    });
  return {
    endSession: () => {
      isEnded = true;
      version.set(1);
    },
    setNeedsSetup: (isNeeded) => {
      needsSetup = isNeeded;
    },
    authenticate: {
      accessTokenMs: 600_000,
      issueTicket: (caller, purpose) => ({
        ticket: `ticket.${tickets.push({ caller, purpose }) - 1}`,
        expiresAt: '2026-01-02T03:04:35.000Z',
      }),
      byTicket: (text, purpose) => {
        const issued = tickets.find((ticket, index) => text === `ticket.${index}` && ticket.purpose === purpose);
        return issued === undefined ? null : () => (isEnded && issued.caller.kind === 'session' ? null : issued.caller);
      },
      markTicketUsed: async (text) => !usedTickets.has(text) && usedTickets.add(text).has(text),
      confirm: async (caller) => caller,
      isKnown: () => true,
      getBlockReason: () => null,
      changes: (signal) => version.watch(signal),
      byBearer: (secret, { from }) => {
        if (secret === ENDED_TOKEN || (isEnded && secret === ACCESS_TOKEN)) throw sessionEndedError();
        if (secret === EXPIRED_TOKEN)
          throw new AppError('SESSION_EXPIRED', {
            message: 'the access token has expired',
            data: { reason: 'access-token-expired' },
          });
        const found = callers[secret];
        return found === undefined ? null : { ...found, from };
      },
      byCookie: (cookie, { from }) => (cookie === COOKIE && !isEnded ? { ...ada, from } : null),
    },
    session: {
      options: () => ({ needsSetup, oidc: null }),
      setup: async (input, origin) => record('setup', [input, origin], signedIn),
      signIn: async (input, origin) => {
        if (input.password !== 'correct horse battery')
          throw new AppError('SIGN_IN_REFUSED', { message: 'the username or password is incorrect' });
        return record('signIn', [input, origin], signedIn);
      },
      refresh: async (caller) => record('refresh', [caller], signedIn),
      redeemTransferCode: async (code, origin) => record('redeemTransferCode', [code, origin], signedIn),
      end: async (caller, everywhere) =>
        record('end', [caller, everywhere], { revoked: everywhere ? 3 : 1, provider: null }),
      whoAmI: ({ kind, name, role, projectRoles, scopes, sessionId }) => ({
        kind,
        name,
        role,
        projectRoles,
        scopes: scopes === null ? null : [...scopes],
        user: null,
        sessionId,
        replicas: sessionResponse.replicas,
      }),
      oidcStart: async (input) =>
        record('oidcStart', [input], { url: 'https://id.example/authorize', ticket: 'qs1.ticket' }),
      oidcFinish: async (input, origin) =>
        record('oidcFinish', [input, origin], { ...signedIn, returnTo: '/members', change: null }),
      passkeyStart: () => CHALLENGE,
      passkeyFinish: async (proof, origin) => record('passkeyFinish', [proof, origin], signedIn),
    },
    ...fakeUserServices(record),
  };
};

/** Creates the stateless fakes for the caller's account and for managing users, sessions and API tokens. */
const fakeUserServices = (
  record: <T>(name: string, args: unknown[], result: T) => T,
): Pick<AccessPorts, 'account' | 'users' | 'sessions' | 'apiTokens' | 'projectMembers'> => {
  return {
    account: {
      confirm: async (input) => {
        if (input.password === 'a wrong password')
          throw new AppError('SIGN_IN_REFUSED', { message: 'the password is incorrect' });
      },
      changePassword: async (input, { actor: caller }) => record('changePassword', [input, caller], { revoked: 2 }),
      beginSecondFactor: async () => ({ uri: 'otpauth://totp/x', secret: 'abcd efgh' }),
      confirmSecondFactor: async () => ({ recoveryCodes: ['aaaa-bbbb'] }),
      disableTwoFactor: async () => undefined,
      listPasskeys: async () => ({ passkeys: [PASSKEY] }),
      beginPasskey: async () => ({ ...CHALLENGE, userHandle: 'dTE', algorithms: [-7], excludeCredentials: [] }),
      addPasskey: async ({ name }) => ({ ...PASSKEY, name }),
      renamePasskey: async (input) => record('renamePasskey', [input], { ...PASSKEY, name: input.name }),
      removePasskey: async (input) => record('removePasskey', [input], PASSKEY),
      newRecoveryCodes: async () => ({ recoveryCodes: ['aaaa-bbbb'] }),
      beginIdentityLink: async (input) =>
        record('beginIdentityLink', [input], { url: 'https://id.example/authorize', ticket: 'qs1.ticket' }),
      confirmIdentityLink: async (input) => record('confirmIdentityLink', [input], { revoked: 1, change: null }),
      removeIdentityLink: async (input) => record('removeIdentityLink', [input], { revoked: 1, change: null }),
    },
    users: {
      list: async (page) => record('users', [page], { users: [user()], nextCursor: null, total: 1 }),
      get: (id) => user({ id }),
      create: async (input, { actor: caller }) =>
        record('createUser', [input, caller], { user: user({ userName: input.userName }), password: 'made-password' }),
      update: async (input, { actor: caller }) => {
        if (input.ifMatch !== undefined && input.ifMatch !== '7')
          throw new AppError('STALE_EDIT', { message: 'the user was modified by another request' });
        return record('updateUser', [input, caller], user({ id: input.id, etag: '8' }));
      },
      remove: async (input, { actor: caller }) => record('removeUser', [input, caller], user({ id: input.id })),
      resetPassword: async (input, { actor: caller }) =>
        record('resetPassword', [input, caller], { user: user({ id: input.id }), password: 'made-password' }),
      unlock: async (id, { actor: caller }) => record('unlock', [id, caller], user({ id })),
      init: async (input, { actor: caller }) =>
        record('init', [input, caller], { user: user({ userName: input.userName }), password: null }),
    },
    sessions: {
      list: () => ({ sessions: [session], nextCursor: null, total: 1 }),
      revoke: async (id, { actor: caller }) => record('revokeSession', [id, caller], { revoked: 1 }),
    },
    projectMembers: {
      list: async () => [{ kind: 'user', name: 'grace', displayName: 'Grace', role: 'developer' }],
      setRole: async (change) => record('setProjectRole', [change], null),
      revokeOrphanedRoles: async () => undefined,
    },
    apiTokens: {
      list: () => ({ tokens: [token], nextCursor: null, total: 1 }),
      create: async (input, { actor: caller }) =>
        record('createApiToken', [input, caller], {
          token: { ...token, name: input.name },
          plaintext: 'qrt_api_secret',
        }),
      revoke: async (id, { actor: caller }) =>
        record('revokeApiToken', [id, caller], { ...token, id, state: 'revoked' as const }),
    },
  };
};
