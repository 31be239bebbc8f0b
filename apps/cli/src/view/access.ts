import type { ApiToken, Session, User } from '@quorate/core/api/access';
import { formatTime } from '@quorate/core/text/format';
import { oneLine, pairs, table } from './table';
import { ago, until } from './words';

/** One line per user. */
export const usersView = (users: readonly User[], nowMs: number): string =>
  users.length === 0
    ? 'No users found. Create the first administrator with "quorated init".\n'
    : table<User>(
        [
          { title: 'NAME', cell: (user) => user.userName },
          { title: 'DISPLAY NAME', cell: (user) => (user.displayName === user.userName ? '' : user.displayName) },
          { title: 'ROLE', cell: (user) => user.role },
          { title: 'STATE', cell: stateText },
          { title: '2FA', cell: (user) => (user.hasTwoFactor ? 'yes' : 'no') },
          { title: 'SSO', cell: (user) => (user.oidcSubject === null ? 'no' : 'yes') },
          { title: 'LAST SIGN-IN', cell: (user) => ago(user.lastSignInAt, nowMs) },
          { title: 'ID', cell: (user) => user.id },
        ],
        users,
      );

/** All of one user. */
export const userView = (user: User, nowMs: number): string =>
  pairs([
    ['name', user.userName],
    ['display name', user.displayName],
    ['id', user.id],
    ['role', user.role],
    ['state', stateText(user)],
    ['password', passwordText(user)],
    ['2FA', user.hasTwoFactor ? 'yes' : 'no'],
    ['SSO subject', user.oidcSubject ?? 'not linked'],
    ['created', `${formatTime(user.createdAt)} by ${user.createdBy}`],
    ['last sign-in', ago(user.lastSignInAt, nowMs)],
    ['etag', user.etag],
  ]);

/** What was done, and the password that was made for it, the only time that it is shown. */
export const givenPasswordView = (done: string, password: string | null): string =>
  password === null
    ? `${oneLine(done)}\n`
    : `${oneLine(done)}\n\npassword  ${password}\n\nThis password is shown only once and must be changed at next sign-in.\n`;

/** One line per session. */
export const sessionsView = (sessions: readonly Session[], nowMs: number): string =>
  sessions.length === 0
    ? 'No active sessions found.\n'
    : table<Session>(
        [
          { title: 'ID', cell: (session) => `${session.id}${session.isCurrent ? ' (current)' : ''}` },
          { title: 'USER', cell: (session) => session.userName },
          { title: 'ADDRESS', cell: (session) => session.from },
          { title: 'CLIENT', cell: (session) => session.agent },
          {
            title: 'SIGNED IN',
            cell: (session) =>
              `${ago(session.createdAt, nowMs)}, ${session.method === 'password+second-factor' ? 'password and 2FA' : session.method}`,
          },
          { title: 'LAST USED', cell: (session) => ago(session.lastUsedAt, nowMs) },
          { title: 'EXPIRES', cell: (session) => until(session.expiresAt, nowMs) },
        ],
        sessions,
      );

/** One line per API token. */
export const apiTokensView = (tokens: readonly ApiToken[], nowMs: number): string =>
  tokens.length === 0
    ? 'No API tokens found. Create one with "quorate token create NAME --role viewer".\n'
    : table<ApiToken>(
        [
          { title: 'ID', cell: (token) => token.id },
          { title: 'NAME', cell: (token) => token.name },
          { title: 'STATE', cell: (token) => token.state },
          { title: 'ROLE', cell: (token) => token.role },
          { title: 'SCOPES', cell: scopesText },
          { title: 'EXPIRES', cell: (token) => expiryText(token, nowMs) },
          {
            title: 'LAST USED',
            cell: (token) =>
              token.lastUsedAt === null
                ? 'never'
                : `${ago(token.lastUsedAt, nowMs)} from ${token.lastUsedFrom ?? 'unknown'}`,
          },
          {
            title: 'CREATED BY',
            cell: (token) =>
              token.parentId === null ? token.createdBy : `${token.createdBy} (token ${token.parentId})`,
          },
        ],
        tokens,
      );

/** A fresh API token; `plaintext` is shown this once. */
export const createdApiTokenView = (token: ApiToken, plaintext: string, nowMs: number): string => {
  const facts = pairs([
    ['id', token.id],
    ['name', token.name],
    ['role', token.role],
    ['scopes', scopesText(token)],
    ['expires', expiryText(token, nowMs)],
    ['token', plaintext],
  ]);
  return `${facts}\nSave the token now. It cannot be shown again.\n`;
};

const stateText = (user: User): string =>
  user.state === 'locked' && user.lockedUntil !== null ? `locked until ${formatTime(user.lockedUntil)}` : user.state;

const passwordText = (user: User): string => {
  if (!user.hasPassword) return user.oidcSubject === null ? 'none' : 'none (uses single sign-on)';
  return user.mustChangePassword ? 'must be changed at next sign-in' : 'set';
};

const scopesText = (token: ApiToken): string => (token.scopes === null ? 'all' : token.scopes.join(','));

const expiryText = (token: ApiToken, nowMs: number): string =>
  token.expiresAt === null ? 'never' : until(token.expiresAt, nowMs);

/** The only time that recovery codes are shown. */
export const recoveryCodesView = (codes: readonly string[]): string =>
  `Use these single-use recovery codes if you lose your authenticator app:\n\n${codes.map((code) => `  ${oneLine(code)}\n`).join('')}\nStore the codes in a safe place. They are shown only once.\n`;
