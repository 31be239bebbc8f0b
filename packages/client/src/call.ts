/**
 * Runs one query or mutation with retries and failover, until it succeeds, fails permanently or runs out of time.
 * `retry.ts` decides which failures are retried.
 */
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { type ApiRequest, type Send, unreachableError } from './exchange';
import { describeReason, STALLED } from './failure-reason';
import { type KeyReleases, requireUnexpiredKey } from './idempotency-key';
import { onAbort } from './on-abort';
import { readReplicas } from './parse-response';
import type { ClientPorts } from './ports';
import type { ReplicaSelector } from './replica-selector';
import { blamesEndpoint, decideRetry, getBudgetDelayMs, getOverloadDelayMs, MAX_BUDGET_WAIT_MS } from './retry';
import type { OpenStream } from './socket';
import { markIfUnknown, mayHaveApplied } from './unknown-outcome';
import type { Watchdog } from './watchdog';

/** The default timeout for one response. Membership changes need the most time, because they wait for etcd to settle. */
const RESPONSE_TIMEOUT_MS = { query: 30_000, mutation: 60_000 } as const;
/** A change of a host's disks can take minutes. The daemon allows the host up to 6 minutes, and then asks for its report. */
const DISK_CHANGE_TIMEOUT_MS = 8 * 60_000;
/**
 * How long a call is retried after its first failure. This covers an election and a failover, without leaving a user
 * waiting too long for feedback.
 */
const RETRY_WINDOW_MS = { query: 6_000, mutation: 15_000 } as const;
const FIRST_BACKOFF_MS = 100;
const MAX_BACKOFF_MS = 1_000;

/** Provides the bearer token. */
export type Credentials = {
  /** Returns the token to send, or null to send none. Called for each attempt. */
  readonly get: () => string | null;
  /** Obtains a new token after a replica has rejected this one. Resolves to true if the call should be retried. */
  readonly renew?: (rejected: string | null) => Promise<boolean>;
};

export type CallDeps = {
  readonly ports: ClientPorts;
  readonly selector: ReplicaSelector;
  readonly watchdog: Watchdog;
  readonly credentials: Credentials;
  readonly keyReleases: KeyReleases;
  readonly send: Send;
  readonly openStream: OpenStream;
  readonly project?: string | null | undefined;
};
export type CallOptions = {
  readonly signal: AbortSignal;
  /** False for the call that renews the token itself. */
  readonly mayRenew: boolean;
  /** An earlier call with the same idempotency key may have been applied. */
  readonly isResend?: boolean;
  /** How long to keep retrying while the cluster answers with backpressure, in milliseconds. Default: 0. */
  readonly overloadWaitMs?: number;
};

/**
 * Sends the request to the current replica, fails over if necessary, and returns the procedure's output.
 *
 * @throws AppError, with `data.mayBeApplied` if a mutation's outcome is unknown, or the signal's reason.
 */
export const call = async (
  deps: CallDeps,
  request: ApiRequest,
  { signal, mayRenew, isResend = false, overloadWaitMs = 0 }: CallOptions,
): Promise<unknown> => {
  const retryState: RetryState = {
    firstFailureMs: null,
    failures: 0,
    canRenew: mayRenew,
    canSeekQuorum: true,
    mayBeApplied: isResend,
    overloadWaitLeftMs: overloadWaitMs,
    budgetWaitLeftMs: MAX_BUDGET_WAIT_MS,
  };
  for (let isFirstAttempt = !isResend; ; isFirstAttempt = false) {
    requireUnexpiredKey(deps.ports, request);
    const { url } = deps.selector.current();
    const token = deps.credentials.get();
    const onResend = (): void => {
      // The first copy may still arrive, so the key must not be released.
      isFirstAttempt = false;
      retryState.mayBeApplied = request.kind === 'mutation';
    };
    try {
      const output = await attemptOnce(deps, request, { url, token, signal, onResend });
      if (isFirstAttempt) deps.keyReleases.add(request);
      return output;
    } catch (thrown) {
      signal.throwIfAborted();
      const error = toAppError(thrown);
      retryState.mayBeApplied ||= mayHaveApplied(request, error);
      await prepareRetry(deps, request, { retryState, url, token, signal, error }).catch((lastError: unknown) => {
        // Replicas also store rejections, of which a contended compare-and-set causes many.
        if (isFirstAttempt && !retryState.mayBeApplied) deps.keyReleases.add(request);
        throw retryState.mayBeApplied ? markIfUnknown(request, toAppError(lastError)) : lastError;
      });
    }
  }
};

/** The state that a call keeps across its attempts. */
type RetryState = {
  firstFailureMs: number | null;
  failures: number;
  canRenew: boolean;
  canSeekQuorum: boolean;
  mayBeApplied: boolean;
  overloadWaitLeftMs: number;
  budgetWaitLeftMs: number;
};
type Failure = Attempt & { readonly retryState: RetryState; readonly error: AppError };

/**
 * Resolves when the call should be retried on the replica that is current by then. Otherwise throws the error for the
 * caller.
 */
const prepareRetry = async (
  deps: CallDeps,
  request: ApiRequest,
  { retryState, url, token, signal, error }: Failure,
): Promise<void> => {
  const { ports, selector } = deps;
  if (retryState.canRenew && error.code === 'UNAUTHENTICATED') {
    retryState.canRenew = false;
    if (await ensureFreshToken(deps.credentials, token)) return;
  }
  const overloadDelayMs = getOverloadDelayMs(error);
  if (overloadDelayMs !== null && overloadDelayMs <= retryState.overloadWaitLeftMs) {
    retryState.overloadWaitLeftMs -= overloadDelayMs;
    return ports.sleep(withJitter(overloadDelayMs), signal);
  }
  const budgetDelayMs = getBudgetDelayMs(error);
  if (budgetDelayMs !== null && budgetDelayMs <= retryState.budgetWaitLeftMs) {
    retryState.budgetWaitLeftMs -= budgetDelayMs;
    return ports.sleep(withJitter(budgetDelayMs), signal);
  }
  const verdict = decideRetry({ kind: request.kind, hasKey: request.key !== null, code: error.code });
  if (verdict.next === 'give-up') throw error;
  retryState.firstFailureMs ??= ports.now();
  if (ports.now() - retryState.firstFailureMs > RETRY_WINDOW_MS[request.kind]) throw error;
  if (verdict.next === 'probe-for-quorum') {
    if (retryState.canSeekQuorum && (await selector.seekReady('no quorum'))) retryState.canSeekQuorum = false;
    else throw error;
    return;
  }
  if (needsSearch(error) && !(await selector.suspect(url, getFailureReason(error))))
    throw noReplicaError(selector, error);
  retryState.failures += 1;
  const hasFailedOver = selector.current().url !== url;
  if (!hasFailedOver || verdict.afterMs > 0)
    await ports.sleep(Math.max(verdict.afterMs, backoffMs(retryState.failures)), signal);
};

/**
 * Returns true if the client should probe the replicas before it retries. After a stalled connection, the probes could
 * wait on other dead connections, and the watchdog notices a dead replica anyway.
 */
export const needsSearch = (error: AppError): boolean => blamesEndpoint(error.code) && error.data.reason !== STALLED;

/** Lengthens a delay randomly by up to half, so that rejected clients do not all return together. */
export const withJitter = (delayMs: number): number => delayMs * (1 + Math.random() / 2);

/** Returns the delay in milliseconds after this many consecutive failures: 100, 200, 400 and so on, up to 1,000. */
export const backoffMs = (failures: number): number =>
  Math.min(MAX_BACKOFF_MS, FIRST_BACKOFF_MS * 2 ** Math.max(0, failures - 1));

/** Returns the short reason that the endpoint list stores for a failure, such as "silent" or "STOPPING". */
export const getFailureReason = (error: AppError): string =>
  error.code === 'DAEMON_UNREACHABLE' ? String(error.data.reason ?? 'no answer') : error.code;

/** Returns true if the token has changed since it was rejected, or if it could be renewed. */
export const ensureFreshToken = async (credentials: Credentials, rejected: string | null): Promise<boolean> =>
  credentials.get() !== rejected || (await credentials.renew?.(rejected)) === true;

type Attempt = { readonly url: string; readonly token: string | null; readonly signal: AbortSignal };

const getResponseTimeoutMs = ({ path, kind }: ApiRequest): number => {
  return kind === 'mutation' && path.startsWith('hostDisks.') ? DISK_CHANGE_TIMEOUT_MS : RESPONSE_TIMEOUT_MS[kind];
};

const attemptOnce = async (
  { send, selector, watchdog, project, keyReleases }: CallDeps,
  request: ApiRequest,
  { url, token, signal, onResend }: Attempt & { readonly onResend: () => void },
): Promise<unknown> => {
  const { failoverSignal } = selector.current();
  const attempt = new AbortController();
  const timer = setTimeout(() => attempt.abort(), getResponseTimeoutMs(request));
  const subscriptions = [signal, failoverSignal].map((source) => onAbort(source, () => attempt.abort(source.reason)));
  const watch = watchdog.watch(url);
  try {
    const releasedKeys = request.kind === 'mutation' ? keyReleases.take() : [];
    const target = {
      url,
      token,
      project,
      releasedKeys,
      signal: attempt.signal,
      onPulse: watch.recordResponse,
      onResend,
    };
    const output = await send(request, target);
    watch.recordResponse();
    selector.recordResponse(url);
    const discovered = readReplicas(output);
    if (discovered !== null) selector.addReplicas(url, discovered);
    return output;
  } catch (error) {
    if (isAppError(error) && error.code !== 'DAEMON_UNREACHABLE') selector.recordResponse(url);
    if (signal.aborted) throw error;
    if (failoverSignal.aborted) throw unreachableError(url, 'left', error);
    if (attempt.signal.aborted)
      throw new AppError('TIMEOUT', { message: `the request to ${url} timed out`, cause: error, data: { url } });
    throw error;
  } finally {
    watch.stop();
    clearTimeout(timer);
    for (const unsubscribe of subscriptions) unsubscribe();
  }
};

/** Creates the error for a call that no replica answered. The message lists each endpoint with its failure. */
const noReplicaError = (selector: ReplicaSelector, lastError: AppError): AppError => {
  if (lastError.code !== 'DAEMON_UNREACHABLE') return lastError;
  const failures = selector
    .state()
    .endpoints.map(({ url, name, failure }) => `${name ?? url} (${describeReason(failure?.reason)})`);
  return new AppError('DAEMON_UNREACHABLE', {
    message: `cannot reach any host: ${failures.join(', ')}`,
    cause: lastError,
    data: lastError.data,
  });
};
