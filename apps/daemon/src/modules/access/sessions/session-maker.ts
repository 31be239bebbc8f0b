/** Begins sessions and answers for them. The cookie derives from the session's id and the cluster key, so that every voter can hand it out again; the record keeps its digest. */
import { createHmac, randomBytes } from 'node:crypto';
import { describeAgent } from '@quorate/core/access/agent';
import { formatStoredSecret } from '@quorate/core/access/secret';
import type { SessionAnswer } from '@quorate/core/api/session';
import { AppError } from '@quorate/core/errors/app-error';
import { formatTokenId, TOKEN_ID_BYTES } from '@quorate/core/join/token';
import type { Clock } from '@quorate/kit/clock';
import type { Origin } from '../../../platform/rpc/actor';
import type { AccessView, Marks } from '../authentication/access-view';
import { ACCESS_TOKEN_MS, sha256 } from '../authentication/authenticate';
import { sealIdToken } from '../oidc/id-token';
import { describeSessionUser } from '../users/describe';
import type { CredentialsRow, StoredUser, UserRow, UsersStore } from '../users/store';
import { type AccessKeyPort, requireKey, signSecret } from './signed-secrets';
import type { SessionRow, SessionsStore } from './store';

/** Longest life of a session. */
export const SESSION_MS = 7 * 86_400_000;

export type SignedIn = { readonly answer: SessionAnswer; readonly cookie: string; readonly maxAgeSeconds: number };

type MakerDeps = {
  readonly view: Pick<AccessView, 'settle'>;
  readonly users: Pick<UsersStore, 'saveCredentials'>;
  readonly sessions: Pick<SessionsStore, 'grantLease'>;
  readonly key: AccessKeyPort;
  readonly clock: Pick<Clock, 'now'>;
  readonly replicas: () => SessionAnswer['replicas'];
  /** Life of an access token; default ACCESS_TOKEN_MS. */
  readonly accessTokenMs?: number | undefined;
};

export const createSessionMaker = (deps: MakerDeps) => {
  const cookieOf = (id: string): string =>
    formatStoredSecret('session', {
      id,
      secret: createHmac('sha256', requireKey(deps.key).deriveKey('session-cookie')).update(id).digest(),
    });

  /** `revision`: at which the session existed. Throws LEARNER_READ_ONLY. */
  const answer = (session: SessionRow, owner: { user: UserRow; marks: Marks | null; revision: bigint }): SignedIn => {
    const nowMs = deps.clock.now();
    const expiresAtMs = Math.min(nowMs + (deps.accessTokenMs ?? ACCESS_TOKEN_MS), session.expiresAtMs);
    const content = { sessionId: session.id, userId: session.userId, expiresAtMs, revision: owner.revision };
    return {
      answer: {
        user: describeSessionUser(owner.user, owner.marks),
        sessionId: session.id,
        accessToken: signSecret(deps.key, 'access', content),
        accessTokenExpiresAt: new Date(expiresAtMs).toISOString(),
        sessionExpiresAt: new Date(session.expiresAtMs).toISOString(),
        transferCode: signSecret(deps.key, 'handover', content),
        replicas: deps.replicas(),
      },
      cookie: cookieOf(session.id),
      maxAgeSeconds: Math.max(0, Math.floor((session.expiresAtMs - nowMs) / 1_000)),
    };
  };

  return {
    answer,
    cookieOf,
    /**
     * Begins a session in the transaction that changes the credentials (last sign-in, used codes). Null when they were changed meanwhile: read
     * again and decide anew. Throws LEARNER_READ_ONLY and what the store throws.
     */
    begin: async (
      stored: StoredUser,
      how: { credentials: CredentialsRow; method: SessionRow['method']; origin: Origin; idToken?: string | null },
      signal: AbortSignal,
    ): Promise<SignedIn | null> => {
      const nowMs = deps.clock.now();
      const id = formatTokenId(randomBytes(TOKEN_ID_BYTES));
      const credentials: CredentialsRow = { ...how.credentials, lastSignInAtMs: nowMs };
      const row: SessionRow = {
        v: 1,
        id,
        userId: credentials.id,
        sha256: sha256(cookieOf(id)).toString('hex'),
        epoch: credentials.epoch,
        createdAtMs: nowMs,
        lastUsedAtMs: nowMs,
        expiresAtMs: nowMs + SESSION_MS,
        from: how.origin.from,
        agent: describeAgent(how.origin.agent),
        method: how.method,
        ...(how.idToken ? { idToken: sealIdToken(deps.key, id, how.idToken) } : {}),
      };
      const lease = await deps.sessions.grantLease(row, { signal });
      const result = await deps.users.saveCredentials(
        stored.credentials,
        { credentials, session: { row, lease } },
        { signal },
      );
      if (!result.ok) return null;
      await deps.view.settle(result.revision, signal);
      const marks = {
        epoch: credentials.epoch,
        hasPassword: credentials.password !== null,
        hasSecondFactor: credentials.secondFactor !== null,
        mustChangePassword: credentials.mustChangePassword,
        lastSignInAtMs: nowMs,
      };
      return answer(row, { user: stored.user.value, marks, revision: result.revision });
    },
  };
};
export type SessionMaker = ReturnType<typeof createSessionMaker>;

export const noSession = (): AppError =>
  new AppError('SESSION_EXPIRED', {
    message: 'the session has expired or was signed out',
    data: { reason: 'session-ended' },
  });
