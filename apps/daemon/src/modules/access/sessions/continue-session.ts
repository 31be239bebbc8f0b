/** Going on with a session: with a new access token, at another origin, and knowing who one is. */
import type { WhoAmI } from '@quorate/core/api/session';
import type { Clock } from '@quorate/kit/clock';
import type { Actor, Origin } from '../../../platform/rpc/actor';
import type { AccessView } from '../authentication/access-view';
import { ACCESS_TOKEN_MS, isLive, sha256 } from '../authentication/authenticate';
import type { LastUsed } from '../authentication/last-used';
import { describeSessionUser } from '../users/describe';
import { noSession, type SessionMaker, type SignedIn } from './session-maker';
import { type AccessKeyPort, openSecret } from './signed-secrets';
import type { SessionsStore } from './store';

type ContinueDeps = {
  readonly view: AccessView;
  readonly sessions: SessionsStore;
  readonly maker: SessionMaker;
  readonly lastUsed: LastUsed;
  readonly key: AccessKeyPort;
  readonly clock: Pick<Clock, 'now'>;
  readonly replicas: () => SignedIn['answer']['replicas'];
};

/** A hand-over code is remembered as used for longer than it is good, clocks that differ included. */
const SPENT_SECONDS = (2 * ACCESS_TOKEN_MS) / 1_000;

export const createContinueSession = (deps: ContinueDeps) => ({
  /** Writes nothing unless the cluster key changed: works without a quorum. Throws SESSION_EXPIRED, LEARNER_READ_ONLY. */
  refresh: async (actor: Actor, signal: AbortSignal): Promise<SignedIn> => {
    if (actor.sessionId === null) throw noSession();
    return resume(deps, actor.sessionId, signal);
  },

  /**
   * Throws SESSION_EXPIRED for a code that is wrong, old, used, or of a session that ended: nobody learns which. Whoever used it may repeat the request
   * with the same idempotency key, because the answer was lost.
   */
  redeemHandOver: async (
    code: string,
    { key = null }: Origin & { readonly key?: string | null },
    signal: AbortSignal,
  ): Promise<SignedIn> => {
    const payload = openSecret(deps.key, 'handover', code);
    if (payload === null || payload.expiresAtMs <= deps.clock.now()) throw noSession();
    const signedIn = await resume(deps, payload.sessionId, signal);
    const by = sha256(key ?? signedIn.answer.accessToken).toString('hex');
    if (!(await deps.sessions.spend({ id: payload.nonce, by, ttlSeconds: SPENT_SECONDS }, { signal })))
      throw noSession();
    return signedIn;
  },

  whoAmI: (actor: Actor): WhoAmI => {
    const user = actor.kind === 'session' && actor.id !== null ? deps.view.users().get(actor.id)?.value : undefined;
    return {
      kind: actor.kind,
      name: actor.name,
      role: actor.role,
      scopes: actor.scopes === null ? null : [...actor.scopes],
      user: user ? describeSessionUser(user, deps.view.marks(user.id)) : null,
      sessionId: actor.sessionId,
      replicas: deps.replicas(),
    };
  },
});

/** Goes on with a session, also one that this replica has not heard of yet. */
const resume = async (deps: ContinueDeps, sessionId: string, signal: AbortSignal): Promise<SignedIn> => {
  const stored = deps.view.sessions().get(sessionId) ?? (await deps.sessions.get(sessionId, signal));
  const owner = stored && deps.view.users().get(stored.value.userId)?.value;
  if (!stored || !owner || owner.isDisabled || !isLive(deps, stored.value)) throw noSession();
  const digest = sha256(deps.maker.cookieOf(sessionId)).toString('hex');
  let revision = stored.createRevision;
  if (digest !== stored.value.sha256) {
    // The cluster key is another one than when the session began: its cookie is a new one.
    const result = await deps.sessions.replace(stored, { ...stored.value, sha256: digest }, { signal });
    if (result.ok) await deps.view.settle(result.revision, signal);
    if (result.ok) revision = result.revision;
  }
  deps.lastUsed.touchSession(sessionId);
  return deps.maker.answer(stored.value, { user: owner, marks: deps.view.marks(owner.id), revision });
};
