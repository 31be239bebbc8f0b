/** Who a caller is, from memory alone: see `access-view.ts`. Every comparison of a secret takes constant time. */

import { hash, timingSafeEqual } from 'node:crypto';
import { ROLES, type Role } from '@quorate/core/access/role';
import { parseStoredSecret } from '@quorate/core/access/secret';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import { type Actor, LOCAL_ADMINISTRATOR, type Origin } from '../../../platform/rpc/actor';
import type { ApiTokenRow } from '../api-tokens/store';
import { type AccessKeyPort, openSecret } from '../sessions/signed-secrets';
import type { SessionRow, SessionsStore } from '../sessions/store';
import { openTicket, signTicket, TICKET_MS, type Ticket, ticketId } from '../sessions/tickets';
import type { AccessView } from './access-view';
import type { LastUsed } from './last-used';

/** A session ends when it was not used for this long. */
export const IDLE_MS = 12 * 3_600_000;
/** Life of an access token and of a hand-over code. */
export const ACCESS_TOKEN_MS = 10 * 60_000;

/** How long a used ticket is remembered. This is much longer than a ticket is valid, because clocks can differ. */
const USED_TICKET_SECONDS = 10 * 60;

export type AuthenticateDeps = {
  readonly view: Pick<AccessView, 'isKnown' | 'revision' | 'version' | 'users' | 'marks' | 'sessions' | 'apiTokens'>;
  readonly key: AccessKeyPort;
  readonly clock: Pick<Clock, 'now'>;
  readonly sessions: Pick<SessionsStore, 'spend'>;
  readonly lastUsed: Pick<LastUsed, 'touchSession' | 'touchToken' | 'ofSession'>;
  /** Since when this replica serves the present data: another set was put in their place then. 0: ever since. */
  readonly dataSinceMs?: number | undefined;
  /** Life of an access token; default ACCESS_TOKEN_MS. */
  readonly accessTokenMs?: number | undefined;
};

export const createAuthenticate = (deps: AuthenticateDeps) => {
  const { view, clock, lastUsed, accessTokenMs = ACCESS_TOKEN_MS, dataSinceMs = 0 } = deps;

  const bySession = (session: SessionRow, origin: Origin): Actor | null => {
    if (!isLive(deps, session)) return null;
    const actor = sessionActor(deps, session, origin);
    if (actor) lastUsed.touchSession(session.id);
    return actor;
  };

  const byAccessToken = (secret: string, origin: Origin): Actor | null => {
    const payload = openSecret(deps.key, 'access', secret);
    if (payload === null) return null;
    if (payload.expiresAtMs <= clock.now()) throw ended('the access token has expired', 'access-token-expired');
    const session = view.sessions().get(payload.sessionId)?.value;
    // Written by another replica a moment ago: this one has not heard of the session yet, nor can it have heard of its end. Tokens from before a restore
    // or its undo carry revisions of other data, which say nothing.
    const isOfTheseData = payload.expiresAtMs - accessTokenMs >= dataSinceMs;
    if (!session && isOfTheseData && payload.revision > view.revision())
      return sessionActor(deps, { id: payload.sessionId, userId: payload.userId }, origin);
    const actor = session ? bySession(session, origin) : null;
    if (actor === null) throw ended('the session has expired or was signed out', 'session-ended');
    return actor;
  };

  const byApiToken = (secret: string, origin: Origin): Actor | null => {
    const parsed = parseStoredSecret('api', secret);
    const row = parsed && view.apiTokens().get(parsed.id)?.value;
    return parsed && row && isDigestOf(row.sha256, parsed.plaintext) ? tokenActor(row, origin) : null;
  };

  const tokenActor = (row: ApiTokenRow, origin: Origin): Actor | null => {
    const role = tokenRole(view, row);
    if (role === null || tokenState(view, row, clock.now()) !== 'active') return null;
    lastUsed.touchToken(row.id, origin.from);
    return {
      kind: 'api-token',
      name: row.name,
      from: origin.from,
      role,
      scopes: row.scopes,
      id: row.id,
      sessionId: null,
      mustChangePassword: false,
    };
  };

  const behind = ({ kind, id, sessionId, expiresAtMs, revision }: Ticket, origin: Origin): Actor | null => {
    if (kind === 'admin-socket') return LOCAL_ADMINISTRATOR;
    const token = kind === 'api-token' ? view.apiTokens().get(id ?? '')?.value : undefined;
    if (token) return tokenActor(token, origin);
    const session = view.sessions().get(sessionId ?? '')?.value;
    if (session) return isLive(deps, session) ? sessionActor(deps, session, origin) : null;
    // As with access tokens: this replica may not have heard of the session yet.
    const isAhead = expiresAtMs - TICKET_MS >= dataSinceMs && expiresAtMs > clock.now() && revision > view.revision();
    return isAhead && sessionId !== null && id !== null
      ? sessionActor(deps, { id: sessionId, userId: id }, origin)
      : null;
  };

  return {
    /** Throws LEARNER_READ_ONLY. */
    giveTicket: (actor: Actor, purpose: string): { readonly ticket: string; readonly expiresAt: string } => {
      const expiresAtMs = clock.now() + TICKET_MS;
      return {
        ticket: signTicket(deps.key, purpose, { ...actor, expiresAtMs, revision: view.revision() }),
        expiresAt: new Date(expiresAtMs).toISOString(),
      };
    },
    /** Null: it is none, or too old. Else what tells, at any time, who asked for it: null once that session or token has ended. */
    byTicket: (text: string, purpose: string, origin: Origin): (() => Actor | null) | null => {
      const ticket = openTicket(deps.key, purpose, text);
      return ticket === null || ticket.expiresAtMs <= clock.now() ? null : () => behind(ticket, origin);
    },
    /**
     * Marks a ticket that `byTicket` accepted as used. Resolves to true for exactly one call in the whole cluster.
     *
     * @throws AppError as a write to etcd does.
     */
    spendTicket: (text: string, signal: AbortSignal): Promise<boolean> =>
      deps.sessions.spend({ id: ticketId(text), by: randomHex(16), ttlSeconds: USED_TICKET_SECONDS }, { signal }),
    isKnown: view.isKnown,
    accessTokenMs,
    changes: (signal: AbortSignal): AsyncIterable<unknown> => view.version.watch(signal),
    byBearer: (secret: string, origin: Origin): Actor | null =>
      secret.startsWith('qrt_api_') ? byApiToken(secret, origin) : byAccessToken(secret, origin),
    byCookie: (cookie: string, origin: Origin): Actor | null => {
      const parsed = parseStoredSecret('session', cookie);
      const session = parsed && view.sessions().get(parsed.id)?.value;
      return parsed && session && isDigestOf(session.sha256, parsed.plaintext) ? bySession(session, origin) : null;
    },
  };
};

/** True while the session may go on: not expired, not idle, not ended with all others of its user. */
export const isLive = (
  { view, clock, lastUsed }: Pick<AuthenticateDeps, 'clock'> & LiveDeps,
  session: SessionRow,
): boolean => {
  const nowMs = clock.now();
  return (
    session.epoch === view.marks(session.userId)?.epoch &&
    nowMs < session.expiresAtMs &&
    nowMs - lastUsed.ofSession(session) < IDLE_MS
  );
};
type LiveDeps = { readonly view: Pick<AccessView, 'marks'>; readonly lastUsed: Pick<LastUsed, 'ofSession'> };

const sessionActor = (
  { view }: AuthenticateDeps,
  session: { id: string; userId: string },
  origin: Origin,
): Actor | null => {
  const user = view.users().get(session.userId)?.value;
  if (!user || user.isDisabled) return null;
  const mustChangePassword = view.marks(user.id)?.mustChangePassword ?? false;
  return {
    kind: 'session',
    name: user.userName,
    from: origin.from,
    role: user.role,
    scopes: null,
    id: user.id,
    sessionId: session.id,
    mustChangePassword,
  };
};

/** What the token may do now: never more than its owner. Null when the owner is gone or disabled: the token shares that fate. */
const tokenRole = (view: Pick<AccessView, 'users'>, row: ApiTokenRow): Role | null => {
  if (row.ownerId === null) return row.role;
  const owner = view.users().get(row.ownerId)?.value;
  if (!owner || owner.isDisabled) return null;
  return ROLES.indexOf(owner.role) < ROLES.indexOf(row.role) ? owner.role : row.role;
};

/** A token whose owner is gone or disabled is as good as revoked, and so is one whose maker is: the token that made it, and who made that. */
export const tokenState = (
  view: Pick<AccessView, 'users' | 'apiTokens'>,
  row: ApiTokenRow,
  nowMs: number,
): 'active' | 'expired' | 'revoked' => {
  const makers = makersOf(view, row);
  if (makers === null || [row, ...makers].some((one) => one.revokedAtMs !== null || tokenRole(view, one) === null))
    return 'revoked';
  return [row, ...makers].some(({ expiresAtMs }) => expiresAtMs !== null && expiresAtMs <= nowMs)
    ? 'expired'
    : 'active';
};

/** So many tokens may stand behind one: whoever asks is known by looking at all of them. */
export const MAKERS_LIMIT = 8;

/** The token that made it, the one that made that, and so on. Null: one of them is gone, or there are more than anybody may have made. */
export const makersOf = (
  { apiTokens }: Pick<AccessView, 'apiTokens'>,
  row: ApiTokenRow,
): readonly ApiTokenRow[] | null => {
  const makers: ApiTokenRow[] = [];
  for (let id = row.parentId ?? null; id !== null; ) {
    const maker = apiTokens().get(id)?.value;
    if (maker === undefined || makers.length === MAKERS_LIMIT) return null;
    makers.push(maker);
    id = maker.parentId ?? null;
  }
  return makers;
};

const DIGEST_BYTES = 32;
/** Written anew for each comparison: every call makes one. */
const EXPECTED = Buffer.allocUnsafeSlow(DIGEST_BYTES);
const FOUND = Buffer.allocUnsafeSlow(DIGEST_BYTES);

export const sha256 = (text: string): Buffer => Buffer.from(hash('sha256', text), 'hex');

/** `hex`: the SHA-256 of the only text for which this is true. */
export const isDigestOf = (hex: string, text: string): boolean => {
  if (hex.length !== 2 * DIGEST_BYTES || EXPECTED.write(hex, 'hex') !== DIGEST_BYTES) return false;
  FOUND.write(hash('sha256', text, 'binary'), 'binary');
  return timingSafeEqual(FOUND, EXPECTED);
};

const ended = (message: string, reason: string): AppError =>
  new AppError('SESSION_EXPIRED', { message, data: { reason } });
