/**
 * Runs on the joining host after its etcd has started: reports catch-up progress until the cluster promotes the
 * learner, and then fetches the CA key and the cluster key. Requests go to any replica that responds, and are
 * authenticated with the host's new certificate.
 */

import { type JoinPhase, phasesPassed } from '@quorate/core/cluster/join-saga';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import {
  type CaKeyResponse,
  CaKeyResponseSchema,
  type ProgressRequest,
  type ProgressResponse,
  ProgressResponseSchema,
} from '@quorate/core/join/wire';
import type { EtcdClient, EtcdProcess } from '@quorate/etcd/api';
import type { ReplicaClient } from '@quorate/host/replica-client';
import { createBackoff } from '@quorate/kit/backoff';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import { parseClusterKey, type StoredClusterKey } from '@quorate/pki/cluster-key';

export type FollowDeps = {
  readonly client: () => ReplicaClient;
  /** Returns the replica listener URLs of the other replicas. */
  readonly urls: () => readonly string[];
  readonly etcd: Pick<EtcdClient, 'status'>;
  readonly process: () => EtcdProcess | null;
  readonly clock: Clock;
  readonly failpoint: Failpoint;
  readonly report: (line: string) => void;
};

/** Short enough that a learner is promoted as soon as it has caught up. Most reports cause no etcd write. */
const REPORT_INTERVAL_MS = 150;
/** The initial delay once the local etcd responds. From then on, the promotion usually takes only milliseconds. */
const INITIAL_DELAY_MS = 20;
const CALL_TIMEOUT_MS = 3_000;
const STATUS_TIMEOUT_MS = 300;

/**
 * Reports progress until this replica is a voter or a standby, and returns its role. Rejects with `signal.reason` if
 * the signal aborts.
 *
 * @throws AppError `JOIN_ROLLED_BACK` if the cluster rolled the join back, for example by evicting the learner.
 */
export const followJoin = async (
  deps: FollowDeps,
  joinId: string,
  signal: AbortSignal,
): Promise<'voter' | 'standby'> => {
  const { enterPhase, showProgress } = createProgressReporter(deps);
  const backoff = createBackoff({ baseMs: INITIAL_DELAY_MS, maxMs: REPORT_INTERVAL_MS, factor: 1.5, jitter: 0 });
  for (;;) {
    const localStatus = await deps.etcd.status({ signal, timeoutMs: STATUS_TIMEOUT_MS }).catch(() => null);
    // The local etcd knows that it was promoted, even if no replica could report that.
    if (localStatus !== null && !localStatus.isLearner && localStatus.leaderId !== 0n) {
      enterPhase('promoted');
      return 'voter';
    }
    const appliedIndex = localStatus?.raftAppliedIndex ?? deps.process()?.appliedIndexSeen() ?? null;
    const report: ProgressRequest = {
      phase: appliedIndex === null ? 'started' : 'catching-up',
      appliedIndex: appliedIndex?.toString() ?? null,
      dbSizeBytes: localStatus === null ? null : Number(localStatus.dbSizeBytes),
    };
    const response = await callAnyReplica(
      deps,
      { path: `/v1/cluster/join/${joinId}/progress`, body: report, schema: ProgressResponseSchema },
      signal,
    );
    if (response?.phase === 'undone')
      throw new AppError('JOIN_ROLLED_BACK', {
        message: `the cluster rolled back this join: ${response.undoneReason ?? 'no reason recorded'}`,
      });
    if (response !== null) showProgress(response);
    if (response?.phase === 'promoted') return response.standby ? 'standby' : 'voter';
    await deps.clock.sleep(localStatus === null ? REPORT_INTERVAL_MS : backoff.next(), signal);
  }
};

/** Creates a reporter that triggers a failpoint for each new phase and prints each new whole percentage. */
const createProgressReporter = (deps: Pick<FollowDeps, 'failpoint' | 'report'>) => {
  let phase: JoinPhase = 'learner-added';
  let percent = -1;
  const enterPhase = (next: JoinPhase): void => {
    for (const passed of phasesPassed(phase, next)) deps.failpoint(`joiner:${passed}`);
    phase = next;
  };
  const showProgress = (response: ProgressResponse): void => {
    enterPhase(response.phase);
    if (response.percent === null || Math.floor(response.percent) === percent) return;
    percent = Math.floor(response.percent);
    deps.report(
      `catching up: ${percent}%${response.etaSeconds ? `, about ${Math.ceil(response.etaSeconds)} s left` : ''}`,
    );
  };
  return { enterPhase, showProgress };
};

/**
 * Fetches the CA key and the cluster key after the promotion. Retries until a replica returns the CA key, and prefers a
 * replica that returns both keys. `clusterKey` is null if no responding replica has it.
 */
export const fetchCaKey = async (deps: FollowDeps, signal: AbortSignal): Promise<CaKeyResponse> => {
  for (;;) {
    let fallback: CaKeyResponse | null = null;
    for (const url of deps.urls()) {
      const response = await requestKeys(deps, url, signal);
      if (response !== null && response.clusterKey !== null) return response;
      fallback ??= response;
    }
    if (fallback !== null) return fallback;
    await deps.clock.sleep(REPORT_INTERVAL_MS, signal);
  }
};

/** Fetches the cluster key with the given ID. Asks each replica once, and returns null if none returns that key. */
export const fetchClusterKey = async (
  deps: FollowDeps,
  keyId: string,
  signal: AbortSignal,
): Promise<StoredClusterKey | null> => {
  for (const url of deps.urls()) {
    const text = (await requestKeys(deps, url, signal))?.clusterKey ?? null;
    const clusterKey = text === null ? null : parseClusterKey(text, `the response from ${url}`);
    if (clusterKey?.key.keyId === keyId) return clusterKey;
  }
  return null;
};

const requestKeys = (deps: FollowDeps, url: string, signal: AbortSignal): Promise<CaKeyResponse | null> =>
  callAnyReplica(
    { ...deps, urls: () => [url] },
    { path: '/v1/replica/ca-key', body: {}, schema: CaKeyResponseSchema },
    signal,
  );

/**
 * Returns the first successful response of any replica, or null if all requests fail.
 *
 * @throws AppError `JOIN_ROLLED_BACK` if a replica no longer knows the join or rejects this host.
 */
const callAnyReplica = async <S extends Parameters<ReplicaClient['call']>[0]['schema']>(
  deps: FollowDeps,
  request: { path: string; body: unknown; schema: S },
  signal: AbortSignal,
): Promise<Awaited<ReturnType<typeof call<S>>> | null> => {
  for (const url of deps.urls()) {
    try {
      return await call(deps, { ...request, url }, signal);
    } catch (error) {
      signal.throwIfAborted();
      if (isAppError(error, 'JOIN_NOT_ACTIVE') || isAppError(error, 'FORBIDDEN'))
        throw new AppError('JOIN_ROLLED_BACK', { message: error.message, cause: error });
    }
  }
  return null;
};

const call = <S extends Parameters<ReplicaClient['call']>[0]['schema']>(
  deps: FollowDeps,
  request: { path: string; body: unknown; schema: S; url: string },
  signal: AbortSignal,
) => deps.client().call({ ...request, method: 'POST', signal, timeoutMs: CALL_TIMEOUT_MS });
