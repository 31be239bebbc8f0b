/**
 * Who is signed in, for as long as the page lives: resumes after a reload, renews the access token, notices the end.
 *
 *   resuming → signed-out | signed-in        signed-in → signed-out
 *
 * The access token is in memory only. A reload at the own origin goes on by the HttpOnly cookie; where that origin is dead, by the hand-over code. With that
 * code in its address the page of another replica goes on as well.
 * An API token pasted by hand stays in the tab.
 */

import { type AccessTokenKeeper, createAccessTokenKeeper } from '@quorate/client/access-token';
import { addressOf } from '@quorate/client/endpoints';
import { platformPorts } from '@quorate/client/ports';
import { createQuorateClient } from '@quorate/client/quorate-client';
import type { Role } from '@quorate/core/access/role';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { EndSessionOutput, SessionAnswer } from '@quorate/core/api/session';
import type { AppRouter } from '@quorate/daemon/router';
import type { Api, ApiClient } from '../api-context';
import { type ApiFailure, endsSession, readFailure } from '../api-failure';
import { pagePath } from '../navigate';
import { createObservable } from '../observable';
import { takeEarlyAnswers } from './early-answers';
import type { SessionMemory } from './session-memory';

export type SessionUser = SessionAnswer['user'];
export type SessionState =
  /** `failure`: why it takes longer than a moment. */
  | { readonly phase: 'resuming'; readonly failure: ApiFailure | null }
  /** `refusal`: why the last session ended; null when nobody was signed in, or by choice. `ended`: what the cluster says to that. */
  | {
      readonly phase: 'signed-out';
      readonly refusal: ApiFailure | null;
      readonly ended?: Promise<EndSessionOutput> | undefined;
    }
  /** `user` is null for an API token. `id` is another for each session. `status`: the cluster, where it was known by then. */
  | {
      readonly phase: 'signed-in';
      readonly id: string;
      readonly name: string;
      readonly role: Role;
      readonly user: SessionUser | null;
      readonly status?: ClusterStatus | null;
    };

export type Session = {
  readonly client: Api;
  readonly api: ApiClient;
  readonly state: () => SessionState;
  readonly subscribe: (listener: () => void) => () => void;
  /** Goes on with what an earlier page left. Call it once. */
  readonly resume: (signal: AbortSignal) => Promise<void>;
  readonly accept: (answer: SessionAnswer) => void;
  /** Tries an API token, and keeps it for this tab; throws what it was refused with. */
  readonly acceptToken: (token: string) => Promise<void>;
  /** Ends the session here and in the cluster; `everywhere`: all sessions of the user. Throws what the cluster says, and is over here all the same. */
  readonly end: (everywhere: boolean) => Promise<void>;
  /** Tells of a failed call: some say that the session is over, or that the password must be changed. */
  readonly heed: (failure: ApiFailure) => void;
  /** The present page at another replica, with what it takes to go on there: good once, so it is made when somebody goes. */
  readonly addressAt: (publicUrl: string) => string;
  readonly stop: () => void;
};

/** Names in the fragment of an address. */
export const FRAGMENT = { token: 'token', code: 'hand-over' } as const;

/** While nobody answers at the beginning. */
const RESUME_EVERY_MS = 1_000;
type SignedIn = Extract<SessionState, { phase: 'signed-in' }>;

/** `handedOver`: the code that the page of another replica sent along; it goes before the cookie, which may be somebody else's. */
export const createSession = (
  memory: SessionMemory,
  { home, handedOver }: { readonly home: string; readonly handedOver: string | null },
): Session => {
  const { get: state, set: become, subscribe } = createObservable<SessionState>({ phase: 'resuming', failure: null });
  let apiToken: string | null = null;
  const leave = (refusal: ApiFailure | null, ended?: Promise<EndSessionOutput>): void => {
    apiToken = null;
    memory.setCode(null);
    memory.setToken(null);
    memory.setHadSession(false);
    if (state().phase !== 'signed-out') become({ phase: 'signed-out', refusal, ended });
  };
  const forget = (refusal: ApiFailure | null): void => {
    keeper.stop();
    leave(refusal);
  };
  const remember = (answer: SessionAnswer, status: ClusterStatus | null = null): void => {
    memory.setCode(answer.transferCode);
    memory.setHadSession(true);
    become({ ...signedIn(answer), status });
  };

  const keeper: AccessTokenKeeper<SessionAnswer> = createAccessTokenKeeper<SessionAnswer>({
    refresh: (signal) => refreshAnywhere(client, home, signal),
    onRenewed: remember,
    onEnded: (error) => forget(readFailure(error)),
    ports: platformPorts,
  });
  const client: Api = createQuorateClient<AppRouter>({
    endpoints: [home],
    known: memory.replicas(),
    credentials: { get: () => apiToken ?? keeper.get(), renew: keeper.renew },
  });
  const { api } = client;
  const stopRemembering = client.serving.subscribe(() =>
    memory.setReplicas(client.serving.state().endpoints.map(({ url }) => url)),
  );

  const accept = (answer: SessionAnswer): void => {
    keeper.set(answer);
    remember(answer);
  };
  const acceptToken = async (token: string): Promise<void> => {
    apiToken = token;
    try {
      become(await describeToken(api, token));
      memory.setToken(token);
    } catch (error) {
      apiToken = null;
      throw error;
    }
  };

  return Object.freeze({
    client,
    api,
    accept,
    acceptToken,
    state,
    subscribe,
    resume: (signal: AbortSignal) =>
      resume({ memory, handedOver, api, state, become, keep: keeper.set, remember, acceptToken, forget }, signal),
    end: async (everywhere: boolean) => {
      const present = state();
      if (present.phase !== 'signed-in' || present.user === null) return forget(null);
      const token = keeper.get();
      // With the token until it is done, wherever it is tried.
      const ended = api.session.end.mutate({ everywhere }, { context: { isRenewal: true } });
      leave(null, ended);
      try {
        await ended;
      } finally {
        if (keeper.get() === token) keeper.stop();
      }
    },
    heed: (failure: ApiFailure) => {
      if (endsSession(failure)) forget(failure);
      const present = state();
      if (failure.code === 'PASSWORD_CHANGE_REQUIRED' && present.phase === 'signed-in')
        become(mustChangePassword(present));
    },
    addressAt: (publicUrl: string) => {
      const [name, secret] = apiToken === null ? [FRAGMENT.code, memory.code()] : [FRAGMENT.token, apiToken];
      return `${addressOf(publicUrl)}${pagePath(location.pathname)}${location.search}${secret === null ? '' : `#${name}=${encodeURIComponent(secret)}`}`;
    },
    stop: () => {
      stopRemembering();
      keeper.stop();
    },
  });
};

const signedIn = ({ user, sessionId }: SessionAnswer): SignedIn => ({
  phase: 'signed-in',
  id: sessionId,
  name: user.displayName || user.userName,
  role: user.role,
  user,
});

type Resumed = Pick<Session, 'api' | 'state' | 'acceptToken'> & {
  readonly memory: SessionMemory;
  readonly handedOver: string | null;
  readonly keep: (answer: SessionAnswer) => void;
  readonly remember: (answer: SessionAnswer, status: ClusterStatus | null) => void;
  readonly become: (next: SessionState) => void;
  readonly forget: (refusal: ApiFailure | null) => void;
};

/** Until it is known who is signed in, be it nobody. */
const resume = async (own: Resumed, signal: AbortSignal): Promise<void> => {
  while (!signal.aborted && own.state().phase === 'resuming') {
    const failure = await tryToResume(own, signal);
    if (signal.aborted || failure === null) return;
    if (!isPassing(failure)) return own.forget(failure);
    own.become({ phase: 'resuming', failure });
    await platformPorts.sleep(RESUME_EVERY_MS, signal);
  }
};

/** Null once it is known; else why that could not be found out. */
const tryToResume = async (
  { memory, handedOver, api, keep, remember, acceptToken, forget }: Resumed,
  signal: AbortSignal,
): Promise<ApiFailure | null> => {
  try {
    const token = memory.token();
    if (token !== null) await acceptToken(token);
    else if (handedOver !== null) {
      const answer = await redeem(api, handedOver, signal);
      signal.throwIfAborted();
      keep(answer);
      remember(answer, null);
    } else if (memory.hadSession()) {
      const early = await takeEarlyAnswers();
      const answer = early?.session ?? (await findSession(api, memory.code(), signal));
      signal.throwIfAborted();
      keep(answer);
      remember(answer, early?.status ?? null);
    } else forget(null);
    return null;
  } catch (error) {
    return readFailure(error);
  }
};

const mustChangePassword = (state: SignedIn): SignedIn => ({
  ...state,
  user: state.user && { ...state.user, mustChangePassword: true },
});

/** Good once: when it was used already, by a page that was loaded again, the cookie that came of it does. */
const redeem = async (api: ApiClient, code: string, signal: AbortSignal): Promise<SessionAnswer> => {
  const options = { signal, context: { isRenewal: true } };
  try {
    return await api.session.transfer.mutate({ code }, options);
  } catch (error) {
    if (isPassing(readFailure(error))) throw error;
    return api.session.refresh.mutate(undefined, options);
  }
};

/** By cookie where this origin lives, by the code elsewhere. Throws what the last of them was refused with. */
const findSession = async (api: ApiClient, code: string | null, signal: AbortSignal): Promise<SessionAnswer> => {
  const options = { signal, context: { isRenewal: true } };
  try {
    return await api.session.refresh.mutate(undefined, options);
  } catch (error) {
    if (code === null || isPassing(readFailure(error))) throw error;
    return api.session.transfer.mutate({ code }, options);
  }
};

/**
 * By the access token; where that ran out before it was renewed, as after a long sleep, by the cookie, which the browser sends to the page's own origin
 * alone. Throws what the token was refused with.
 */
const refreshAnywhere = async ({ api, serving }: Api, home: string, signal: AbortSignal): Promise<SessionAnswer> => {
  const options = { signal, context: { isRenewal: true } };
  try {
    return await api.session.refresh.mutate(undefined, options);
  } catch (error) {
    const isOver = readFailure(error).code !== 'UNAUTHENTICATED' || serving.state().url === home;
    if (isOver || !(await serving.isReady(home))) throw error;
    const { api: atHome } = createQuorateClient<AppRouter>({
      endpoints: [home],
      learns: false,
      credentials: { get: () => null },
    });
    return atHome.session.refresh.mutate(undefined, options);
  }
};

const describeToken = async (api: ApiClient, token: string): Promise<SignedIn> => {
  const { name, role } = await api.session.whoAmI.query();
  return { phase: 'signed-in', id: token, name, role, user: null };
};

/** Worth another try: nobody answers, or nobody can say yet. */
const isPassing = ({ code }: ApiFailure): boolean =>
  ['DAEMON_UNREACHABLE', 'STARTING', 'STOPPING', 'NO_LEADER', 'TIMEOUT'].includes(code);
