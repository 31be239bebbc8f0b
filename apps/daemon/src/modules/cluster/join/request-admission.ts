/**
 * Connects the joining host to the cluster, runs the preflight checks and requests admission, retrying and failing over
 * between replicas as needed. The token is not consumed until all checks of both sides have passed.
 */

import type { JoinCheck } from '@quorate/core/cluster/join-saga';
import { waitingStep } from '@quorate/core/cluster/startup-steps';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { firstFailure } from '@quorate/core/join/checks';
import { type CommitResponse, CommitResponseSchema, type Joiner, type PrepareResponse } from '@quorate/core/join/wire';
import { withSteps } from '@quorate/core/steps/advice';
import { createReplicaClient, type ReplicaClient } from '@quorate/host/replica-client';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import { createCsr } from '@quorate/pki/csr';
import { fetchPinnedCa, pinnedTlsOptions } from '@quorate/pki/pinned-tls';

/** The addresses and CA fingerprint of a cluster, and the token that authorizes the join. */
export type JoinTicket = { readonly urls: readonly string[]; readonly token: string; readonly caFingerprint: string };

/** A connection to a replica listener whose CA matches the expected fingerprint. */
export type ClusterSession = {
  readonly url: string;
  readonly client: ReplicaClient;
  readonly caCertPem: string;
  readonly rttMs: number;
};

export type AdmissionDeps = {
  readonly clock: Clock;
  readonly failpoint: Failpoint;
  /** Reports one progress line per step, for the terminal, the log and the admin socket. */
  readonly report: (line: string) => void;
};

/** The maximum time that a join waits in the queue. */
const QUEUE_TIMEOUT_MS = 15 * 60_000;
const RETRY_DELAY_MS = 500;
/**
 * A queue or a membership change usually clears within seconds. For `forMs`, the host therefore retries every `everyMs`
 * over the existing connection.
 */
const FAST_RETRY = { forMs: 10_000, everyMs: 125 };
const COMMIT_TIMEOUT_MS = 20_000;

/**
 * Opens a session with the first address that presents the pinned CA.
 *
 * @throws AppError `JOIN_FINGERPRINT_MISMATCH` immediately, or `JOIN_UNREACHABLE` if no address responds within
 *   `timeoutMs`.
 */
export const openSession = async (
  deps: Pick<AdmissionDeps, 'clock'>,
  ticket: Pick<JoinTicket, 'urls' | 'caFingerprint'> & { readonly timeoutMs: number },
  signal: AbortSignal,
): Promise<ClusterSession> => {
  const deadline = deps.clock.monotonic() + ticket.timeoutMs;
  for (;;) {
    const failures: AppError[] = [];
    for (const url of ticket.urls) {
      try {
        const { hostname, port } = new URL(url);
        const pinned = await fetchPinnedCa({
          host: stripBrackets(hostname),
          port: Number(port || 443),
          fingerprint: ticket.caFingerprint,
          signal,
        });
        return {
          url,
          client: createReplicaClient(pinnedTlsOptions(pinned.caCertPem)),
          caCertPem: pinned.caCertPem,
          rttMs: pinned.rttMs,
        };
      } catch (error) {
        if (!isAppError(error, 'JOIN_UNREACHABLE')) throw error;
        failures.push(error);
      }
    }
    if (deps.clock.monotonic() >= deadline)
      throw new AppError('JOIN_UNREACHABLE', {
        message: `cannot reach the cluster at any of its addresses: ${failures.map((failure, index) => `${ticket.urls[index]} (${failure.message})`).join(', ')}`,
        cause: failures[0],
        data: { urls: ticket.urls },
      });
    await deps.clock.sleep(RETRY_DELAY_MS, signal);
  }
};

/** Removes the brackets from an IPv6 literal. */
const stripBrackets = (hostname: string): string => hostname.replace(/^\[|\]$/g, '');

/** Returns an error with the code and hint of the first failed check, or null if no check failed. */
export const toPreflightError = (checks: readonly JoinCheck[]): AppError | null => {
  const first = firstFailure(checks);
  if (first === null) return null;
  const failed = checks.filter((check) => check.verdict === 'fail');
  return new AppError(first.code !== null && isErrorCode(first.code) ? first.code : 'JOIN_CHECK_FAILED', {
    message: failed.map((check) => check.detail).join('; '),
    ...(first.fix === null ? {} : { hint: withSteps(first.fix, first.steps) }),
    data: { checks: failed.map((check) => check.id) },
  });
};

export type CommitInput = {
  readonly ticket: JoinTicket;
  readonly joiner: Joiner;
  readonly keyPem: string;
  readonly timeoutMs: number;
  /** Runs the checks of both sides and reserves a token use. Throws if a check fails. */
  readonly prepare: (session: ClusterSession) => Promise<PrepareResponse>;
};

/**
 * Requests admission until it is granted. Waits while the join is queued or the cluster is temporarily unavailable.
 *
 * @throws AppError The cluster's error if it is not retryable. After the timeout, the last error or `JOIN_UNREACHABLE`.
 */
export const requestAdmission = async (
  deps: AdmissionDeps,
  input: CommitInput,
  signal: AbortSignal,
): Promise<CommitResponse> => {
  const csrPem = await createCsr(input.keyPem, input.joiner.name);
  const retry = createRetryPolicy(deps, input.timeoutMs);
  let urls = input.ticket.urls;
  let isPrepared = false;
  for (;;) {
    const session = await openSession(deps, { ...input.ticket, urls, timeoutMs: retry.remainingMs() }, signal);
    try {
      if (!isPrepared) {
        const response = await input.prepare(session);
        urls = [...new Set([session.url, ...input.ticket.urls, ...response.replicaUrls])];
        isPrepared = true;
        deps.failpoint('joiner:checked');
      }
      const body = { v: 1, token: input.ticket.token, joiner: input.joiner, csrPem };
      const commit = {
        url: session.url,
        method: 'POST',
        path: '/v1/cluster/join',
        body,
        schema: CommitResponseSchema,
        signal,
        timeoutMs: COMMIT_TIMEOUT_MS,
      } as const;
      for (; ; await deps.clock.sleep(FAST_RETRY.everyMs, signal)) {
        const response = await session.client.call(commit).catch(retry.allowFastRetry);
        if (response !== null) return response;
      }
    } catch (error) {
      const action = retry.nextAction(error);
      if (action === 'prepare') isPrepared = false;
      // This replica is down or has no leader, so try the other replicas first in the next attempt.
      if (action === 'next-replica') urls = [...urls.filter((url) => url !== session.url), session.url];
    } finally {
      session.client.close();
    }
    await deps.clock.sleep(RETRY_DELAY_MS, signal);
  }
};

/** Creates the retry policy. An unavailable cluster is retried for `timeoutMs`, and a queued join for much longer. */
const createRetryPolicy = (deps: Pick<AdmissionDeps, 'clock' | 'report'>, timeoutMs: number) => {
  const queueDeadline = deps.clock.monotonic() + QUEUE_TIMEOUT_MS;
  let deadline = deps.clock.monotonic() + timeoutMs;
  let fastRetryDeadline: number | null = null;
  let lastLine = '';
  /** Returns how to retry after an error. Rethrows the error if it is not retryable or the deadline has passed. */
  const nextAction = (error: unknown): Exclude<ReturnType<typeof classifyError>, null> => {
    const action = classifyError(error);
    const now = deps.clock.monotonic();
    if (action === null || now >= (action === 'queue' ? queueDeadline : deadline)) throw error;
    if (action === 'queue') deadline = now + timeoutMs;
    const line = error instanceof AppError ? error.message : waitingStep('the cluster');
    if (line !== lastLine) deps.report(line);
    lastLine = line;
    return action;
  };
  return {
    remainingMs: () => Math.max(0, deadline - deps.clock.monotonic()),
    nextAction,
    /** Returns null if the error should be retried quickly on the same connection, and rethrows any other error. */
    allowFastRetry: (error: unknown): null => {
      if (!isAppError(error, 'JOIN_QUEUED') && !isAppError(error, 'MEMBERSHIP_NOT_STABLE')) throw error;
      fastRetryDeadline ??= deps.clock.monotonic() + FAST_RETRY.forMs;
      if (deps.clock.monotonic() >= fastRetryDeadline) throw error;
      nextAction(error);
      return null;
    },
  };
};

/** Returns how to retry: wait in the queue, prepare again or try another replica. Returns null for a final error. */
const classifyError = (error: unknown): 'queue' | 'prepare' | 'next-replica' | null => {
  if (!(error instanceof AppError)) return null;
  switch (error.code) {
    case 'JOIN_QUEUED':
      return 'queue';
    case 'JOIN_NOT_ACTIVE':
      // A join that was rolled back needs a new ID, but an expired reservation can simply be made again.
      return error.data.undoneReason === undefined ? 'prepare' : null;
    case 'CONFLICT':
    case 'MEMBERSHIP_NOT_STABLE':
    case 'NO_LEADER':
    case 'NO_QUORUM':
    case 'TIMEOUT':
    case 'ETCD_UNAVAILABLE':
    case 'LEARNER_READ_ONLY':
    case 'CA_KEY_MISSING':
    case 'STARTING':
    case 'STOPPING':
    case 'DAEMON_UNREACHABLE':
      return 'next-replica';
    default:
      return null;
  }
};
