/**
 * Operations on an existing session: refreshing the access token, transferring the session to the origin of another
 * replica, and describing the caller.
 */
import type { WhoAmI } from '@quorate/core/api/session';
import type { Clock } from '@quorate/kit/clock';
import type { Actor, Origin } from '../../../platform/rpc/actor';
import type { AccessView } from '../authentication/access-view';
import { ACCESS_TOKEN_MS, isSessionActive, sha256 } from '../authentication/authenticate';
import type { LastUsedTracker } from '../authentication/last-used';
import { type AccessKeyGetter, verifySecret } from '../authentication/signed-secrets';
import type { SessionsStore } from '../definitions/session';
import { describeSessionUser, type SessionIssuer, type SignInResult, sessionEndedError } from './session-issuer';

type ContinueDeps = {
  readonly view: AccessView;
  readonly sessions: SessionsStore;
  readonly sessionIssuer: SessionIssuer;
  readonly lastUsed: LastUsedTracker;
  readonly key: AccessKeyGetter;
  readonly clock: Pick<Clock, 'now'>;
  readonly replicas: () => SignInResult['response']['replicas'];
};

/** How long a used transfer code is remembered. This is twice its lifetime, to allow for clock skew. */
const USED_CODE_SECONDS = (2 * ACCESS_TOKEN_MS) / 1_000;

/** Creates the session methods `refresh`, `redeemTransferCode` and `whoAmI`. */
export const createContinueSession = (deps: ContinueDeps) => ({
  /**
   * Issues a new access token. It works without a quorum, because it writes only if the cluster key has changed.
   *
   * @throws AppError `SESSION_EXPIRED` or `LEARNER_READ_ONLY`.
   */
  refresh: async (actor: Actor, signal: AbortSignal): Promise<SignInResult> => {
    if (actor.sessionId === null) throw sessionEndedError();
    return resume(deps, actor.sessionId, signal);
  },

  /**
   * Continues a session with its single-use transfer code. A retry with the same idempotency key succeeds, in case the
   * first response was lost.
   *
   * @throws AppError `SESSION_EXPIRED` if the code is invalid, expired or used, or if the session is no longer valid.
   *   The error does not reveal which.
   */
  redeemTransferCode: async (
    code: string,
    { key = null }: Origin & { readonly key?: string | null },
    signal: AbortSignal,
  ): Promise<SignInResult> => {
    const payload = verifySecret(deps.key, 'handover', code);
    if (payload === null || payload.expiresAtMs <= deps.clock.now()) throw sessionEndedError();
    const signedIn = await resume(deps, payload.sessionId, signal);
    const user = deps.view.users().get(signedIn.response.user.id)?.value;
    if (user !== undefined) deps.sessionIssuer.countSignIn(user);
    const requestId = sha256(key ?? signedIn.response.accessToken).toString('hex');
    if (
      !(await deps.sessions.markUsed({ id: payload.nonce, by: requestId, ttlSeconds: USED_CODE_SECONDS }, { signal }))
    )
      throw sessionEndedError();
    return signedIn;
  },

  whoAmI: (actor: Actor): WhoAmI => {
    const user = actor.kind === 'session' && actor.id !== null ? deps.view.users().get(actor.id)?.value : undefined;
    return {
      kind: actor.kind,
      name: actor.name,
      role: actor.role,
      projectRoles: actor.projectRoles,
      scopes: actor.scopes === null ? null : [...actor.scopes],
      user: user ? describeSessionUser(deps.view, user, deps.view.credentialSummary(user.id)) : null,
      sessionId: actor.sessionId,
      replicas: deps.replicas(),
    };
  },
});

/** Issues new credentials for a session. Reads the session from etcd if it is not in the view yet. */
const resume = async (deps: ContinueDeps, sessionId: string, signal: AbortSignal): Promise<SignInResult> => {
  const stored = deps.view.sessions().get(sessionId) ?? (await deps.sessions.get(sessionId, signal));
  const owner = stored && deps.view.users().get(stored.value.userId)?.value;
  if (!stored || !owner || owner.isDisabled || !isSessionActive(deps, stored.value)) throw sessionEndedError();
  const digest = sha256(deps.sessionIssuer.deriveCookie(sessionId)).toString('hex');
  let revision = stored.createRevision;
  if (digest !== stored.value.sha256) {
    // The cluster key has changed since the session started, so the session gets a new cookie.
    const result = await deps.sessions.replace(stored, { ...stored.value, sha256: digest }, { signal });
    if (result.ok) await deps.view.waitForRevision(result.revision, signal);
    if (result.ok) revision = result.revision;
  }
  deps.lastUsed.touchSession(sessionId);
  return deps.sessionIssuer.issueCredentials(stored.value, {
    user: owner,
    credentialSummary: deps.view.credentialSummary(owner.id),
    revision,
  });
};
