/**
 * Tracks who is signed in. The session resumes after a reload, renews the access token and detects expiry. It moves
 * from `resuming` to `signed-in` or `signed-out`, and between those two.
 *
 * The access token is kept only in memory. After a reload, the session resumes with the HttpOnly cookie or, if the
 * page's origin is down, with the single-use transfer code. The page of another replica can also resume the session
 * when it receives that code in its URL. A pasted API token is stored for the current tab.
 */

import { type AccessTokenManager, createAccessTokenManager } from '@quorate/client/access-token';
import { normalizeEndpointUrl } from '@quorate/client/endpoints';
import { platformPorts } from '@quorate/client/ports';
import { createQuorateClient } from '@quorate/client/quorate-client';
import type { ProjectRoles, Role } from '@quorate/core/access/role';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { EndSessionOutput, SessionResponse } from '@quorate/core/api/session';
import type { AppRouter } from '@quorate/daemon/router';
import type { Api, ApiClient } from '../api-context';
import { type ApiFailure, endsSession, toApiFailure } from '../api-failure';
import { createConsentQueue } from '../consent';
import { pagePath } from '../navigate';
import { createObservable } from '../observable';
import { restoreMarkerStorage } from '../restore-marker';
import { takePrefetchedResponses } from './prefetched-responses';
import type { SessionStore } from './session-store';

export type SessionUser = SessionResponse['user'];
export type SessionState =
  /** `failure` is the transient error that is delaying the resumption, if any. */
  | { readonly phase: 'resuming'; readonly failure: ApiFailure | null }
  /**
   * `failure` is the error that ended the last session, or null if there was none or the user signed out. `ended` is
   * the cluster's response to the sign-out.
   */
  | {
      readonly phase: 'signed-out';
      readonly failure: ApiFailure | null;
      readonly ended?: Promise<EndSessionOutput> | undefined;
    }
  /** `user` is null for an API token. `id` is unique per session. `status` is the prefetched cluster status, if any. */
  | {
      readonly phase: 'signed-in';
      readonly id: string;
      readonly name: string;
      readonly role: Role;
      readonly projectRoles: ProjectRoles;
      readonly user: SessionUser | null;
      readonly status?: ClusterStatus | null;
    };

export type Session = {
  readonly client: Api;
  readonly api: ApiClient;
  readonly state: () => SessionState;
  readonly subscribe: (listener: () => void) => () => void;
  /** Resumes the session of an earlier page load. Call this once. */
  readonly resume: (signal: AbortSignal) => Promise<void>;
  /** Starts a session from the response to a sign-in. */
  readonly accept: (response: SessionResponse) => void;
  /** Verifies an API token and stores it for this tab. Throws the API's error if the token is rejected. */
  readonly acceptToken: (token: string) => Promise<void>;
  /**
   * Signs out locally and in the cluster. If `everywhere` is true, all sessions of the user are revoked. If the request
   * fails, this throws, but the user is still signed out locally.
   */
  readonly end: (everywhere: boolean) => Promise<void>;
  /** Handles a failed API call. Some errors mean that the session has expired or that the password must be changed. */
  readonly handleFailure: (failure: ApiFailure) => void;
  /**
   * Returns the URL of the current page on another replica, including the secret that continues the session there. The
   * transfer code is single use, so call this only when the user navigates.
   */
  readonly getTransferUrl: (publicUrl: string) => string;
  readonly stop: () => void;
};

/** The names of the parameters in the URL fragment. */
export const FRAGMENT = { token: 'token', code: 'hand-over' } as const;

/** The delay between attempts to resume the session while no replica responds. */
const RESUME_RETRY_DELAY_MS = 1_000;
type SignedIn = Extract<SessionState, { phase: 'signed-in' }>;

/**
 * Creates the session in the `resuming` phase.
 *
 * `home` is the URL of the replica that served the page. `transferCode` is the code that another replica's page passed
 * in the URL. It takes precedence over the cookie, which may belong to a different user.
 */
export const createSession = (
  store: SessionStore,
  { home, transferCode }: { readonly home: string; readonly transferCode: string | null },
): Session => {
  const { get: state, set: setState, subscribe } = createObservable<SessionState>({ phase: 'resuming', failure: null });
  let apiToken: string | null = null;
  const setSignedOut = (failure: ApiFailure | null, ended?: Promise<EndSessionOutput>): void => {
    apiToken = null;
    store.setCode(null);
    store.setToken(null);
    store.setHadSession(false);
    if (state().phase !== 'signed-out') setState({ phase: 'signed-out', failure, ended });
  };
  const clearSession = (failure: ApiFailure | null): void => {
    tokenManager.stop();
    setSignedOut(failure);
  };
  const storeSession = (response: SessionResponse, status: ClusterStatus | null = null): void => {
    store.setCode(response.transferCode);
    store.setHadSession(true);
    setState({ ...toSignedInState(response), status });
  };

  const tokenManager: AccessTokenManager<SessionResponse> = createAccessTokenManager<SessionResponse>({
    refresh: (signal) => refreshSession(client, home, signal),
    onRenewed: storeSession,
    onEnded: (error) => clearSession(toApiFailure(error)),
    ports: platformPorts,
  });
  const consent = createConsentQueue();
  const connection = createQuorateClient<AppRouter>({
    endpoints: [home],
    known: store.replicas(),
    ports: { openSocket: (url) => new WebSocket(url) },
    credentials: { get: () => apiToken ?? tokenManager.get(), renew: tokenManager.renew },
    askConsent: consent.ask,
  });
  const client: Api = { ...connection, consent };
  const { api } = client;
  const stopStoringReplicas = client.serving.subscribe(() =>
    store.setReplicas(client.serving.state().endpoints.map(({ url }) => url)),
  );

  const accept = (response: SessionResponse): void => {
    restoreMarkerStorage.write(null);
    tokenManager.set(response);
    storeSession(response);
  };
  const acceptToken = async (token: string): Promise<void> => {
    apiToken = token;
    try {
      setState(await describeToken(api, token));
      store.setToken(token);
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
      resume(
        {
          store,
          transferCode,
          api,
          state,
          setState,
          setTokens: tokenManager.set,
          storeSession,
          acceptToken,
          clearSession,
        },
        signal,
      ),
    end: async (everywhere: boolean) => {
      restoreMarkerStorage.write(null);
      const current = state();
      if (current.phase !== 'signed-in' || current.user === null) return clearSession(null);
      const token = tokenManager.get();
      // Keep the access token until the request has finished, because it may be retried on another replica.
      const ended = api.session.end.mutate({ everywhere }, { context: { isRenewal: true } });
      setSignedOut(null, ended);
      try {
        await ended;
      } finally {
        if (tokenManager.get() === token) tokenManager.stop();
      }
    },
    handleFailure: (failure: ApiFailure) => {
      if (endsSession(failure)) clearSession(failure);
      const current = state();
      if (failure.code === 'PASSWORD_CHANGE_REQUIRED' && current.phase === 'signed-in')
        setState(withPasswordChangeRequired(current));
    },
    getTransferUrl: (publicUrl: string) => {
      const [name, secret] = apiToken === null ? [FRAGMENT.code, store.code()] : [FRAGMENT.token, apiToken];
      return `${normalizeEndpointUrl(publicUrl)}${pagePath(location.pathname)}${location.search}${secret === null ? '' : `#${name}=${encodeURIComponent(secret)}`}`;
    },
    stop: () => {
      stopStoringReplicas();
      tokenManager.stop();
    },
  });
};

const toSignedInState = ({ user, sessionId }: SessionResponse): SignedIn => ({
  phase: 'signed-in',
  id: sessionId,
  name: user.displayName || user.userName,
  role: user.role,
  projectRoles: user.projectRoles,
  user,
});

type ResumeContext = Pick<Session, 'api' | 'state' | 'acceptToken'> & {
  readonly store: SessionStore;
  readonly transferCode: string | null;
  readonly setTokens: (response: SessionResponse) => void;
  readonly storeSession: (response: SessionResponse, status: ClusterStatus | null) => void;
  readonly setState: (next: SessionState) => void;
  readonly clearSession: (failure: ApiFailure | null) => void;
};

/** Retries until the session is either signed in or signed out. */
const resume = async (context: ResumeContext, signal: AbortSignal): Promise<void> => {
  while (!signal.aborted && context.state().phase === 'resuming') {
    const failure = await tryToResume(context, signal);
    if (signal.aborted || failure === null) return;
    if (!isTransient(failure)) return context.clearSession(failure);
    context.setState({ phase: 'resuming', failure });
    await platformPorts.sleep(RESUME_RETRY_DELAY_MS, signal);
  }
};

/**
 * Makes one attempt to resume the session. Returns null if the attempt determined the session state, and the error
 * otherwise.
 */
const tryToResume = async (
  { store, transferCode, api, setTokens, storeSession, acceptToken, clearSession }: ResumeContext,
  signal: AbortSignal,
): Promise<ApiFailure | null> => {
  try {
    const token = store.token();
    if (token !== null) await acceptToken(token);
    else if (transferCode !== null) {
      const response = await redeemTransferCode(api, transferCode, signal);
      signal.throwIfAborted();
      setTokens(response);
      storeSession(response, null);
    } else if (store.hadSession()) {
      const prefetched = await takePrefetchedResponses();
      const response = prefetched?.session ?? (await restoreSession(api, store.code(), signal));
      signal.throwIfAborted();
      setTokens(response);
      storeSession(response, prefetched?.status ?? null);
    } else clearSession(null);
    return null;
  } catch (error) {
    return toApiFailure(error);
  }
};

const withPasswordChangeRequired = (state: SignedIn): SignedIn => ({
  ...state,
  user: state.user && { ...state.user, mustChangePassword: true },
});

/**
 * Exchanges a transfer code for a session. The code is single use. If it was already used before a reload, this falls
 * back to the cookie that the first use set.
 */
const redeemTransferCode = async (api: ApiClient, code: string, signal: AbortSignal): Promise<SessionResponse> => {
  const options = { signal, context: { isRenewal: true } };
  try {
    return await api.session.transfer.mutate({ code }, options);
  } catch (error) {
    if (isTransient(toApiFailure(error))) throw error;
    return api.session.refresh.mutate(undefined, options);
  }
};

/**
 * Restores the session with the cookie or, if that is rejected, with the transfer code. Throws the error of the last
 * attempt.
 */
const restoreSession = async (api: ApiClient, code: string | null, signal: AbortSignal): Promise<SessionResponse> => {
  const options = { signal, context: { isRenewal: true } };
  try {
    return await api.session.refresh.mutate(undefined, options);
  } catch (error) {
    if (code === null || isTransient(toApiFailure(error))) throw error;
    return api.session.transfer.mutate({ code }, options);
  }
};

/**
 * Refreshes the session with the access token. If the token has expired, for example after the computer was suspended,
 * this falls back to the cookie, which the browser sends only to the page's origin. Throws the first error if that
 * origin is unavailable.
 */
const refreshSession = async ({ api, serving }: Api, home: string, signal: AbortSignal): Promise<SessionResponse> => {
  const options = { signal, context: { isRenewal: true } };
  try {
    return await api.session.refresh.mutate(undefined, options);
  } catch (error) {
    const isFinal = toApiFailure(error).code !== 'UNAUTHENTICATED' || serving.state().url === home;
    if (isFinal || !(await serving.isReady(home))) throw error;
    const { api: homeApi } = createQuorateClient<AppRouter>({
      endpoints: [home],
      learns: false,
      credentials: { get: () => null },
    });
    return homeApi.session.refresh.mutate(undefined, options);
  }
};

const describeToken = async (api: ApiClient, token: string): Promise<SignedIn> => {
  const { name, role, projectRoles } = await api.session.whoAmI.query();
  return { phase: 'signed-in', id: token, name, role, projectRoles, user: null };
};

/** Returns true if the error is worth retrying, because no replica responded or the cluster is not ready yet. */
const isTransient = ({ code }: ApiFailure): boolean =>
  ['DAEMON_UNREACHABLE', 'STARTING', 'STOPPING', 'NO_LEADER', 'TIMEOUT'].includes(code);
