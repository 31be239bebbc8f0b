/**
 * The joiner's side once its etcd runs: reports how far it has come, learns when it is a voter, fetches CA key and cluster key,
 * cleans up. Talks to any replica that answers, authenticated by its own certificate.
 */
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { type JoinPhase, phasesPassed } from '@quorate/core/join/saga';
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
  /** Replica listeners of the cluster, without this one. */
  readonly urls: () => readonly string[];
  readonly etcd: Pick<EtcdClient, 'status'>;
  readonly process: () => EtcdProcess | null;
  readonly clock: Clock;
  readonly failpoint: Failpoint;
  readonly report: (line: string) => void;
};

/** Quick enough that a caught-up learner is promoted at once; a report costs the cluster no write most of the time. */
const REPORT_EVERY_MS = 150;
/** Once its etcd answers a vote is mostly a matter of milliseconds: the first pauses from then on are shorter. */
const FIRST_PAUSE_MS = 20;
const CALL_TIMEOUT_MS = 3_000;
const STATUS_TIMEOUT_MS = 300;

/**
 * Reports until this replica is a voter or a standby, and resolves to which. Throws JOIN_ROLLED_BACK when the cluster undid the join (evicted, removed by an operator), with the
 * reason. Rejects with `signal.reason`.
 */
export const followJoin = async (
  deps: FollowDeps,
  joinId: string,
  signal: AbortSignal,
): Promise<'voter' | 'standby'> => {
  const { reach, show } = createProgressReport(deps);
  const pauses = createBackoff({ baseMs: FIRST_PAUSE_MS, maxMs: REPORT_EVERY_MS, factor: 1.5, jitter: 0 });
  for (;;) {
    const own = await deps.etcd.status({ signal, timeoutMs: STATUS_TIMEOUT_MS }).catch(() => null);
    // Promoted while nobody could tell: its own etcd knows.
    if (own !== null && !own.isLearner && own.leaderId !== 0n) {
      reach('promoted');
      return 'voter';
    }
    const appliedIndex = own?.raftAppliedIndex ?? deps.process()?.appliedIndexSeen() ?? null;
    const report: ProgressRequest = {
      phase: appliedIndex === null ? 'started' : 'catching-up',
      appliedIndex: appliedIndex?.toString() ?? null,
      dbSizeBytes: own === null ? null : Number(own.dbSizeBytes),
    };
    const answer = await askAny(
      deps,
      { path: `/v1/cluster/join/${joinId}/progress`, body: report, schema: ProgressResponseSchema },
      signal,
    );
    if (answer?.phase === 'undone')
      throw new AppError('JOIN_ROLLED_BACK', {
        message: `the cluster rolled back this join: ${answer.undoneReason ?? 'no reason recorded'}`,
      });
    if (answer !== null) show(answer);
    if (answer?.phase === 'promoted') return answer.standby ? 'standby' : 'voter';
    await deps.clock.sleep(own === null ? REPORT_EVERY_MS : pauses.next(), signal);
  }
};

/** Tells each new phase to the failpoints and each new percent to whoever watches. */
const createProgressReport = (deps: Pick<FollowDeps, 'failpoint' | 'report'>) => {
  let phase: JoinPhase = 'learner-added';
  let percent = -1;
  const reach = (next: JoinPhase): void => {
    for (const passed of phasesPassed(phase, next)) deps.failpoint(`joiner:${passed}`);
    phase = next;
  };
  const show = (answer: ProgressResponse): void => {
    reach(answer.phase);
    if (answer.percent === null || Math.floor(answer.percent) === percent) return;
    percent = Math.floor(answer.percent);
    deps.report(`catching up: ${percent}%${answer.etaSeconds ? `, about ${Math.ceil(answer.etaSeconds)} s left` : ''}`);
  };
  return { reach, show };
};

/**
 * The CA key, once this replica is a voter, and the cluster key with it. Asks until somebody gives the CA key; whoever gives both is preferred.
 * The cluster key is null when nobody who answers holds it: a cluster of an older version.
 */
export const fetchCaKey = async (deps: FollowDeps, signal: AbortSignal): Promise<CaKeyResponse> => {
  for (;;) {
    let first: CaKeyResponse | null = null;
    for (const url of deps.urls()) {
      const answer = await askForKeys(deps, url, signal);
      if (answer !== null && answer.clusterKey !== null) return answer;
      first ??= answer;
    }
    if (first !== null) return first;
    await deps.clock.sleep(REPORT_EVERY_MS, signal);
  }
};

/** The cluster key of this id, from the first voter that gives it; null when none does. Asks each once. */
export const fetchClusterKey = async (
  deps: FollowDeps,
  keyId: string,
  signal: AbortSignal,
): Promise<StoredClusterKey | null> => {
  for (const url of deps.urls()) {
    const text = (await askForKeys(deps, url, signal))?.clusterKey ?? null;
    const found = text === null ? null : parseClusterKey(text, `the response from ${url}`);
    if (found?.key.keyId === keyId) return found;
  }
  return null;
};

const askForKeys = (deps: FollowDeps, url: string, signal: AbortSignal): Promise<CaKeyResponse | null> =>
  askAny({ ...deps, urls: () => [url] }, { path: '/v1/replica/ca-key', body: {}, schema: CaKeyResponseSchema }, signal);

/** The first answer; null when nobody has one. A join that no replica knows any more is an undone one. */
const askAny = async <S extends Parameters<ReplicaClient['call']>[0]['schema']>(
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
