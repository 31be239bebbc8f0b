/** Hand-made access for the tests of the edges: one secret for each kind of caller, one user, one session. */
import type { ApiToken, Session, User } from '@quorate/core/api/access';
import type { SessionAnswer } from '@quorate/core/api/session';
import { AppError } from '@quorate/core/errors/app-error';
import { createFeed } from '@quorate/kit/feed';
import type { AccessPorts } from '../../modules/access/access';
import type { SignedIn } from '../../modules/access/sessions/session-maker';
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

export const actor = (part: Partial<Actor> = {}): Actor => ({
  kind: 'api-token',
  name: 'ci',
  from: '127.0.0.1',
  role: 'admin',
  scopes: null,
  id: 'k3v9x2m4qd',
  sessionId: null,
  mustChangePassword: false,
  ...part,
});

/** What each of these texts proves. */
export const ADMIN_TOKEN = 'qrt_api_admin';
export const OPERATOR_TOKEN = 'qrt_api_operator';
export const VIEWER_TOKEN = 'qrt_api_viewer';
/** Of an administrator, for join tokens alone. */
export const SCOPED_TOKEN = 'qrt_api_scoped';
/** Of a session. */
export const ACCESS_TOKEN = 'qrt_access_ada';
export const RESET_TOKEN = 'qrt_access_reset';
export const ENDED_TOKEN = 'qrt_access_ended';
/** Of a session that lives, ten minutes old. */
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

export const user = (part: Partial<User> = {}): User => ({
  id: 'u-ada',
  userName: 'ada',
  displayName: 'Ada',
  role: 'admin',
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
  ...part,
});

const answer: SessionAnswer = {
  user: {
    id: 'u-ada',
    userName: 'ada',
    displayName: 'Ada',
    role: 'admin',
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
const signedIn: SignedIn = { answer, cookie: COOKIE, maxAgeSeconds: 604_800 };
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
  /** Ends everything that the session of ADA proves, as a sign-out on another replica does. */
  readonly endSession: () => void;
  readonly setNeedsSetup: (needs: boolean) => void;
};

/** `record` notes what was asked and gives the result back. */
export const fakeAccess = (record: <T>(name: string, args: unknown[], result: T) => T): FakeAccess => {
  let isEnded = false;
  const version = createFeed(0);
  let needsSetup = false;
  const tickets: { readonly who: Actor; readonly purpose: string }[] = [];
  const usedTickets = new Set<string>();
  const ended = (): AppError =>
    new AppError('SESSION_EXPIRED', {
      message: 'the session has expired or was signed out',
      data: { reason: 'session-ended' },
    });
  return {
    endSession: () => {
      isEnded = true;
      version.set(1);
    },
    setNeedsSetup: (needs) => {
      needsSetup = needs;
    },
    authenticate: {
      accessTokenMs: 600_000,
      giveTicket: (who, purpose) => ({
        ticket: `ticket.${tickets.push({ who, purpose }) - 1}`,
        expiresAt: '2026-01-02T03:04:35.000Z',
      }),
      byTicket: (text, purpose) => {
        const given = tickets.find((one, at) => text === `ticket.${at}` && one.purpose === purpose);
        return given === undefined ? null : () => (isEnded && given.who.kind === 'session' ? null : given.who);
      },
      spendTicket: async (text) => !usedTickets.has(text) && usedTickets.add(text).has(text),
      isKnown: () => true,
      changes: (signal) => version.watch(signal),
      byBearer: (secret, { from }) => {
        if (secret === ENDED_TOKEN || (isEnded && secret === ACCESS_TOKEN)) throw ended();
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
      refresh: async (who) => record('refresh', [who], signedIn),
      redeemHandOver: async (code, origin) => record('redeemHandOver', [code, origin], signedIn),
      end: async (who, everywhere) => record('end', [who, everywhere], { revoked: everywhere ? 3 : 1, provider: null }),
      whoAmI: ({ kind, name, role, scopes, sessionId }) => ({
        kind,
        name,
        role,
        scopes: scopes === null ? null : [...scopes],
        user: null,
        sessionId,
        replicas: answer.replicas,
      }),
      oidcStart: async (input) =>
        record('oidcStart', [input], { url: 'https://id.example/authorize', ticket: 'qs1.ticket' }),
      oidcFinish: async (input, origin) =>
        record('oidcFinish', [input, origin], { ...signedIn, returnTo: '/members', change: null }),
      passkeyStart: () => CHALLENGE,
      passkeyFinish: async (proof, origin) => record('passkeyFinish', [proof, origin], signedIn),
    },
    account: {
      confirm: async (input) => {
        if (input.password === 'a wrong password')
          throw new AppError('SIGN_IN_REFUSED', { message: 'the password is incorrect' });
      },
      changePassword: async (input, { actor: who }) => record('changePassword', [input, who], { revoked: 2 }),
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
      list: async (page) => record('users', [page], { users: [user()], nextCursor: null }),
      get: (id) => user({ id }),
      create: async (input, { actor: who }) =>
        record('createUser', [input, who], { user: user({ userName: input.userName }), password: 'made-password' }),
      update: async (input, { actor: who }) => {
        if (input.ifMatch !== undefined && input.ifMatch !== '7')
          throw new AppError('STALE_EDIT', { message: 'the user was modified by another request' });
        return record('updateUser', [input, who], user({ id: input.id, etag: '8' }));
      },
      remove: async (input, { actor: who }) => record('removeUser', [input, who], user({ id: input.id })),
      resetPassword: async (input, { actor: who }) =>
        record('resetPassword', [input, who], { user: user({ id: input.id }), password: 'made-password' }),
      unlock: async (id, { actor: who }) => record('unlock', [id, who], user({ id })),
      init: async (input, { actor: who }) =>
        record('init', [input, who], { user: user({ userName: input.userName }), password: null }),
    },
    sessions: {
      list: () => ({ sessions: [session], nextCursor: null }),
      revoke: async (id, { actor: who }) => record('revokeSession', [id, who], { revoked: 1 }),
    },
    apiTokens: {
      list: () => ({ tokens: [token], nextCursor: null }),
      create: async (input, { actor: who }) =>
        record('createApiToken', [input, who], { token: { ...token, name: input.name }, plaintext: 'qrt_api_secret' }),
      revoke: async (id, { actor: who }) =>
        record('revokeApiToken', [id, who], { ...token, id, state: 'revoked' as const }),
    },
  };
};
