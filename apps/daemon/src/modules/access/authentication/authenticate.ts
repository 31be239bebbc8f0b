/**
 * Identifies the caller of a request from an access token, an API token, a session cookie or a WebSocket ticket.
 * Lookups use only the in-memory view (see `access-view.ts`), and secrets are compared in constant time. Only `confirm`,
 * which precedes a mutation, reads from etcd.
 */

import { hash, timingSafeEqual } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { parseStoredSecret } from '@quorate/core/access/secret';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import { type Actor, LOCAL_ADMINISTRATOR, type Origin, type UnconfirmedAccess } from '../../../platform/rpc/actor';
import { keys } from '../../../platform/store/keys';
import type { ApiTokenRecord } from '../definitions/api-token';
import { getGroupId } from '../definitions/group';
import type { SessionRecord, SessionsStore } from '../definitions/session';
import type { AccessLookups, AccessView } from './access-view';
import { findBudgetOwner, findCpuOwner, getTokenRoles, getUserRoles, isProjectMember } from './effective-roles';
import type { LastUsedTracker } from './last-used';
import { type AccessKeyGetter, hasFormerSignature, verifySecret } from './signed-secrets';
import { signTicket, TICKET_MS, type Ticket, ticketId, verifyTicket } from './tickets';

/** A session expires when it has not been used for this long. */
export const SESSION_IDLE_TIMEOUT_MS = 12 * 3_600_000;
/** The lifetime of an access token and of a session transfer code. */
export const ACCESS_TOKEN_MS = 10 * 60_000;

/** How long a sign-in at the identity provider keeps the API tokens of a user without a password valid. */
const SSO_TOKEN_VALIDITY_MS = 30 * 86_400_000;

/** How long a used ticket is remembered. This is much longer than a ticket is valid, because clocks can differ. */
const USED_TICKET_SECONDS = 10 * 60;

export type AuthenticatorDeps = {
  readonly view: AccessLookups & Pick<AccessView, 'isKnown' | 'revision' | 'version' | 'readCurrent'>;
  readonly key: AccessKeyGetter;
  readonly clock: Pick<Clock, 'now'>;
  readonly sessions: Pick<SessionsStore, 'markUsed'>;
  readonly lastUsed: Pick<LastUsedTracker, 'touchSession' | 'touchToken' | 'getSessionLastUse'>;
  /** When a restore or an undo last replaced the data, in Unix milliseconds. Defaults to 0 (never), and can change. */
  readonly dataSinceMs?: number | undefined;
  /** Returns why `view.isKnown` is false although the view may be loaded, or null. */
  readonly getBlockReason?: () => AppError | null;
  /** The lifetime of an access token. Defaults to `ACCESS_TOKEN_MS`. */
  readonly accessTokenMs?: number | undefined;
};

/**
 * Creates the authenticator that the API layer calls for every request. `byBearer` and `byCookie` return null for
 * unknown credentials. `byBearer` throws `SESSION_EXPIRED` for a correctly signed access token that has expired or
 * whose session is no longer valid, and `STARTING` if only etcd can decide that. It throws `CLUSTER_ON_HOLD` for an API
 * token that a restore has suspended.
 */
export const createAuthenticator = (deps: AuthenticatorDeps) => {
  const { view, clock, lastUsed, accessTokenMs = ACCESS_TOKEN_MS } = deps;

  const bySession = (session: SessionRecord, origin: Origin): Actor | null => {
    if (!isSessionActive(deps, session)) return null;
    const actor = toSessionActor(deps, session, origin);
    if (actor) lastUsed.touchSession(session.id);
    return actor;
  };

  const byAccessToken = (secret: string, origin: Origin): Actor | null => {
    const payload = verifySecret(deps.key, 'access', secret);
    if (payload === null && !hasFormerSignature(deps.key, secret)) return null;
    // A token from before a key rotation counts as expired, so that its client renews it with the session cookie.
    if (payload === null || payload.expiresAtMs <= clock.now())
      throw sessionExpiredError('the access token has expired', 'access-token-expired');
    const session = view.sessions().get(payload.sessionId)?.value;
    // If the token's revision is ahead of the view, another replica has just created the session. This replica has seen
    // neither the session nor a revocation, so it trusts the signature. This does not apply to tokens from before a
    // restore or its undo, because their revisions refer to different data.
    const isIssuedSinceRestore = payload.expiresAtMs - accessTokenMs >= (deps.dataSinceMs ?? 0);
    if (!session && isIssuedSinceRestore && payload.revision > view.revision())
      return toSessionActor(deps, { id: payload.sessionId, userId: payload.userId }, origin);
    // A replica that switches to restored data late must not end a session that began on another replica in the meantime.
    if (!session && view.revision() === 0n) throw new AppError('STARTING', { message: 'this host is still starting' });
    const actor = session ? bySession(session, origin) : null;
    if (actor === null) throw sessionEndedError();
    return actor;
  };

  const byApiToken = (secret: string, origin: Origin): Actor | null => {
    const parsed = parseStoredSecret('api', secret);
    const record = parsed && view.apiTokens().get(parsed.id)?.value;
    if (!parsed || !record || !isDigestOf(record.sha256, parsed.plaintext)) return null;
    if (record.awaitsReview && record.revokedAtMs === null) throw suspendedTokenError();
    return toTokenActor(deps, record, origin);
  };

  const findTicketHolder = ({ kind, id, sessionId, expiresAtMs, revision }: Ticket, origin: Origin): Actor | null => {
    if (kind === 'admin-socket') return LOCAL_ADMINISTRATOR;
    const token = kind === 'api-token' ? view.apiTokens().get(id ?? '')?.value : undefined;
    if (token) return toTokenActor(deps, token, origin);
    const session = view.sessions().get(sessionId ?? '')?.value;
    if (session) return isSessionActive(deps, session) ? toSessionActor(deps, session, origin) : null;
    // As with access tokens, the session may not have reached this replica's view yet.
    const isIssuedSinceRestore = expiresAtMs - TICKET_MS >= (deps.dataSinceMs ?? 0);
    const isAhead = isIssuedSinceRestore && expiresAtMs > clock.now() && revision > view.revision();
    return isAhead && sessionId !== null && id !== null
      ? toSessionActor(deps, { id: sessionId, userId: id }, origin)
      : null;
  };

  return {
    /**
     * Issues a single-use WebSocket ticket for `purpose` on behalf of the caller.
     *
     * @throws AppError `LEARNER_READ_ONLY` if this replica does not have the cluster key.
     */
    issueTicket: (actor: Actor, purpose: string): { readonly ticket: string; readonly expiresAt: string } => {
      const expiresAtMs = clock.now() + TICKET_MS;
      return {
        ticket: signTicket(deps.key, purpose, { ...actor, expiresAtMs, revision: view.revision() }),
        expiresAt: new Date(expiresAtMs).toISOString(),
      };
    },
    /**
     * Verifies a ticket, and returns null if it is invalid or expired. Otherwise returns a function that looks up the
     * ticket's holder at any later time. That function returns null once the holder's session or API token is no longer
     * valid.
     */
    byTicket: (text: string, purpose: string, origin: Origin): (() => Actor | null) | null => {
      const ticket = verifyTicket(deps.key, purpose, text);
      return ticket === null || ticket.expiresAtMs <= clock.now() ? null : () => findTicketHolder(ticket, origin);
    },
    /**
     * Marks a ticket that `byTicket` accepted as used. Resolves to true for exactly one call in the whole cluster.
     *
     * @throws AppError as a write to etcd does.
     */
    markTicketUsed: (text: string, signal: AbortSignal): Promise<boolean> =>
      deps.sessions.markUsed({ id: ticketId(text), by: randomHex(16), ttlSeconds: USED_TICKET_SECONDS }, { signal }),
    ...createConfirm(deps),
    isKnown: view.isKnown,
    getBlockReason: (): AppError | null => deps.getBlockReason?.() ?? null,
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

/** `recall` uses the reads that were sent within the same period of this length, if they have few keys. */
const RECALL = { periodMs: 1_000, maxKeys: 16 };
type AccessRead = Awaited<ReturnType<AccessView['readCurrent']>>;

const createConfirm = (deps: AuthenticatorDeps) => {
  /** The reads that have not been sent yet, by session or token ID. A read that was sent may miss a revocation. */
  const unsentReads = new Map<string, Promise<AccessRead>>();
  let recent = { period: '', reads: new Map<string, AccessRead>() };
  /** A change of the view also starts a new period. */
  const getRecentReads = (): Map<string, AccessRead> => {
    const period = `${Math.floor(deps.clock.now() / RECALL.periodMs)} ${deps.view.version.get()}`;
    if (recent.period !== period) recent = { period, reads: new Map() };
    return recent.reads;
  };
  const readInNextTurn = async (id: string, actor: Actor): Promise<AccessRead> => {
    await setImmediate();
    unsentReads.delete(id);
    const recentReads = getRecentReads();
    const read = await deps.view.readCurrent(listAccessKeys(deps.view, actor));
    if (read.compares.length <= RECALL.maxKeys) recentReads.set(id, read);
    return read;
  };
  const getId = ({ sessionId, id }: Actor): string => sessionId ?? id ?? '';
  const authenticateWith = ({ view }: AccessRead, actor: Actor): Actor | null => {
    const current = { view, clock: deps.clock, lastUsed: deps.lastUsed };
    const token = view.apiTokens().get(getId(actor))?.value;
    const session = view.sessions().get(getId(actor))?.value;
    const confirmed =
      (token && toTokenActor(current, token, actor)) ??
      (session && isSessionActive(current, session) ? toSessionActor(current, session, actor) : null);
    return confirmed && { ...actor, ...confirmed };
  };
  const confirm = async (actor: Actor): Promise<Actor> => {
    if (actor.kind === 'admin-socket') return actor;
    const id = getId(actor);
    const read = unsentReads.get(id) ?? readInNextTurn(id, actor);
    unsentReads.set(id, read);
    const confirmed = authenticateWith(await read, actor);
    if (confirmed !== null) return confirmed;
    if (actor.kind === 'session') throw sessionEndedError();
    throw new AppError('UNAUTHENTICATED', { message: 'the API token has expired or was revoked' });
  };
  return {
    /**
     * Authenticates a caller again with the records that etcd has now, because the view can lag by any amount. Resolves
     * to the caller with the current roles. Throws `UNAUTHENTICATED` or `SESSION_EXPIRED` if the credentials are no
     * longer valid, and the errors of `AccessRecords.read`.
     */
    confirm,
    /** Authenticates a caller with the records that `confirm` has just read. Returns null if it must read them. */
    recall: (caller: Actor): { readonly actor: Actor; readonly access: UnconfirmedAccess } | null => {
      const read = getRecentReads().get(getId(caller));
      const actor = read && authenticateWith(read, caller);
      if (!read || !actor) return null;
      const requireUnchanged = async (): Promise<void> => {
        if (isDeepStrictEqual(await confirm(caller), actor)) return;
        throw new AppError('FORBIDDEN', {
          message: `the access of ${actor.name} was changed during the request`,
          hint: 'Send the request again.',
        });
      };
      return { actor, access: { compares: read.compares, confirm: requireUnchanged } };
    },
  };
};

/** Lists the keys of all records from which a caller's access is derived. */
const listAccessKeys = (view: AccessLookups, { id, sessionId }: Actor): string[] => {
  const listUserKeys = (userId: string | null): string[] => {
    if (userId === null) return [];
    const groups = view.users().get(userId)?.value.groups ?? [];
    return [keys.user(userId), ...groups.map((name) => keys.group(getGroupId(name)))];
  };
  if (sessionId !== null) return [keys.session(sessionId), keys.credentials(id ?? ''), ...listUserKeys(id)];
  const token = view.apiTokens().get(id ?? '')?.value;
  const chain = token === undefined ? [] : [token, ...(getAncestorTokens(view, token) ?? [])];
  const owner = view.users().get(token?.ownerId ?? '')?.value;
  const signInKeys = owner?.oidcSubject ? [keys.credentials(owner.id)] : [];
  const chainKeys = chain.flatMap((record) => [keys.apiToken(record.id), ...listUserKeys(record.ownerId)]);
  return [...new Set([...chainKeys, ...signInKeys])];
};

/** Returns true if the session has not expired, is not idle, and has the current epoch of its user's credentials. */
export const isSessionActive = (
  { view, clock, lastUsed }: Pick<AuthenticatorDeps, 'clock'> & SessionActivityDeps,
  session: SessionRecord,
): boolean => {
  const nowMs = clock.now();
  return (
    session.epoch === view.credentialSummary(session.userId)?.epoch &&
    nowMs < session.expiresAtMs &&
    nowMs - lastUsed.getSessionLastUse(session) < SESSION_IDLE_TIMEOUT_MS
  );
};
type SessionActivityDeps = {
  readonly view: Pick<AccessView, 'credentialSummary'>;
  readonly lastUsed: Pick<LastUsedTracker, 'getSessionLastUse'>;
};

type ActorDeps = Pick<AuthenticatorDeps, 'clock' | 'lastUsed'> & { readonly view: AccessLookups };

const toTokenActor = (
  { view, clock, lastUsed }: ActorDeps,
  record: ApiTokenRecord,
  origin: Pick<Origin, 'from'>,
): Actor | null => {
  if (record.awaitsReview || getApiTokenState(view, record, clock.now()) !== 'active') return null;
  lastUsed.touchToken(record.id, origin.from);
  const ancestors = getAncestorTokens(view, record) ?? [];
  return {
    kind: 'api-token',
    name: record.name,
    from: origin.from,
    ...getTokenRoles(view, record, ancestors),
    budgetOwner: findBudgetOwner(view, record, ancestors),
    cpuOwner: findCpuOwner(view, record, ancestors),
    scopes: record.scopes,
    id: record.id,
    ancestorIds: ancestors.length === 0 ? undefined : ancestors.map(({ id }) => id),
    sessionId: null,
    mustChangePassword: false,
  };
};

const toSessionActor = (
  { view }: ActorDeps,
  session: { id: string; userId: string },
  origin: Pick<Origin, 'from'>,
): Actor | null => {
  const user = view.users().get(session.userId)?.value;
  if (!user || user.isDisabled) return null;
  const mustChangePassword = view.credentialSummary(user.id)?.mustChangePassword ?? false;
  const roles = getUserRoles(view, user);
  return {
    kind: 'session',
    name: user.userName,
    from: origin.from,
    ...roles,
    budgetOwner: isProjectMember(roles) ? user.id : undefined,
    scopes: null,
    id: user.id,
    sessionId: session.id,
    mustChangePassword,
  };
};

/** Returns true if the token's owner is deleted or disabled, or was deleted and then restored from a backup. */
const hasLostOwner = (view: Pick<AccessView, 'users'>, { ownerId, createdAtMs }: ApiTokenRecord): boolean => {
  if (ownerId === null) return false;
  const owner = view.users().get(ownerId)?.value;
  return owner === undefined || owner.isDisabled || createdAtMs < (owner.restoredAtMs ?? 0);
};

/**
 * Returns when a token expires, in Unix milliseconds, or null for never. An identity provider does not report that it
 * has disabled a user, so the tokens of a user without a password last only while that user keeps signing in.
 */
export const getApiTokenExpiry = (
  view: Pick<AccessView, 'users' | 'credentialSummary'>,
  { ownerId, expiresAtMs }: ApiTokenRecord,
): number | null => {
  const owner = view.users().get(ownerId ?? '')?.value;
  const credentials = owner?.oidcSubject ? view.credentialSummary(owner.id) : null;
  if (owner === undefined || credentials?.hasPassword !== false) return expiresAtMs;
  const limitMs = (credentials.lastSignInAtMs ?? owner.createdAtMs) + SSO_TOKEN_VALIDITY_MS;
  return Math.min(limitMs, expiresAtMs ?? limitMs);
};

/**
 * Returns the state of an API token, taking all of its ancestor tokens into account. A token whose owner is deleted or
 * disabled counts as revoked.
 */
export const getApiTokenState = (
  view: Pick<AccessView, 'users' | 'apiTokens' | 'credentialSummary'>,
  record: ApiTokenRecord,
  nowMs: number,
): 'active' | 'expired' | 'revoked' => {
  const ancestors = getAncestorTokens(view, record);
  if (
    ancestors === null ||
    [record, ...ancestors].some((token) => token.revokedAtMs !== null || hasLostOwner(view, token))
  )
    return 'revoked';
  return [record, ...ancestors].some((token) => (getApiTokenExpiry(view, token) ?? Number.POSITIVE_INFINITY) <= nowMs)
    ? 'expired'
    : 'active';
};

/** The maximum number of ancestors of an API token. The limit exists because every request checks all ancestors. */
export const MAX_TOKEN_ANCESTORS = 8;

/**
 * Returns the token that created this token, the token that created that one, and so on. Returns null if an ancestor no
 * longer exists or if there are too many.
 */
export const getAncestorTokens = (
  { apiTokens }: Pick<AccessView, 'apiTokens'>,
  record: ApiTokenRecord,
): readonly ApiTokenRecord[] | null => {
  const ancestors: ApiTokenRecord[] = [];
  for (let id = record.parentId ?? null; id !== null;) {
    const ancestor = apiTokens().get(id)?.value;
    if (ancestor === undefined || ancestors.length === MAX_TOKEN_ANCESTORS) return null;
    ancestors.push(ancestor);
    id = ancestor.parentId ?? null;
  }
  return ancestors;
};

const DIGEST_BYTES = 32;
/** Buffers that are reused for every comparison, because every request compares a digest. */
const EXPECTED_DIGEST = Buffer.allocUnsafeSlow(DIGEST_BYTES);
const ACTUAL_DIGEST = Buffer.allocUnsafeSlow(DIGEST_BYTES);

/** Returns the SHA-256 digest of a UTF-8 string. */
export const sha256 = (text: string): Buffer => Buffer.from(hash('sha256', text), 'hex');

/** Returns true if `hex` is the SHA-256 digest of `text`. The comparison takes constant time. */
export const isDigestOf = (hex: string, text: string): boolean => {
  if (hex.length !== 2 * DIGEST_BYTES || EXPECTED_DIGEST.write(hex, 'hex') !== DIGEST_BYTES) return false;
  ACTUAL_DIGEST.write(hash('sha256', text, 'binary'), 'binary');
  return timingSafeEqual(ACTUAL_DIGEST, EXPECTED_DIGEST);
};

const sessionExpiredError = (message: string, reason: string): AppError =>
  new AppError('SESSION_EXPIRED', { message, data: { reason } });
const suspendedTokenError = (): AppError =>
  new AppError('CLUSTER_ON_HOLD', {
    message: 'this API token is suspended, because it was restored from a backup and may have been revoked since',
    hint: advice`Sign in as an administrator or use root on a replica, and run ${step('accept-cluster-restore')}.`,
  });
const sessionEndedError = (): AppError =>
  sessionExpiredError('the session has expired or was signed out', 'session-ended');
