/**
 * Finds out the outcome of a restore that is unfinished on this replica, for example after a crash, a lost order, or
 * the loss of the coordinator. It polls the other replicas first and then etcd. It also records aborted restores in
 * etcd.
 */

import {
  decideRestore,
  type PeerRestoreState,
  type RestoreDecision,
} from '@quorate/core/cluster-restore/restore/decide';
import type { RestoreOperation, RestoreRecord } from '@quorate/core/cluster-restore/restore/operation';
import type { RestoreProgress } from '@quorate/core/cluster-restore/restore/wire';
import { errorChain } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { buildRestoreCompletion } from './completion';
import type { Journal } from './journal';
import type { OutcomeRegister } from './outcome-register';
import type { Participant } from './participant';
import type { RestoreOutcome } from './store';

/** Requests the progress of a restore from another replica. */
export type FetchProgress = (replicaUrl: string, id: string, signal: AbortSignal) => Promise<RestoreProgress>;

export type PeerPollingDeps = {
  readonly journal: Journal;
  readonly participant: Pick<Participant, 'commit' | 'abort' | 'rollBack'>;
  readonly selfName: string;
  readonly fetchProgress: FetchProgress;
  readonly logger: Logger;
};

/** Asks every other voter for its phase in the restore. Never throws: an unreachable voter is reported as `silent`. */
export const fetchPeerStates = (
  deps: Pick<PeerPollingDeps, 'fetchProgress' | 'selfName'>,
  { id, voters }: RestoreOperation,
  signal: AbortSignal,
): Promise<readonly PeerRestoreState[]> =>
  Promise.all(
    voters
      .filter(({ name }) => name !== deps.selfName)
      .map(({ name, replicaUrl }) =>
        deps.fetchProgress(replicaUrl, id, signal).then(
          ({ phase }): PeerRestoreState => ({ name, state: phase ?? 'unknown' }),
          (): PeerRestoreState => ({ name, state: 'silent' }),
        ),
      ),
  );

export type FollowerDeps = PeerPollingDeps & {
  readonly register: OutcomeRegister;
  readonly clock: Pick<Clock, 'now' | 'monotonic'>;
  /** Returns whether the cluster has quorum, which every etcd request needs. */
  readonly hasQuorum: () => boolean;
  /** Returns whether this process is coordinating the restore, in which case there is nothing to poll for. */
  readonly isCoordinating: (id: string) => boolean;
  /**
   * Returns why etcd repeatedly fails to start with the restored data, or null if etcd is running or may still start.
   */
  readonly getEtcdFailure: () => string | null;
  /** Restarts the replica to try again to start with the data that the other replicas already serve. */
  readonly restartSoon: () => void;
  /**
   * Called when this replica has repeatedly failed to start with data that the other replicas serve, so it needs a copy
   * of their data.
   */
  readonly onLeftBehind: (reason: string) => void;
};

/**
 * How long the coordinator may be unreachable before another replica aborts the restore. A normal restart takes less
 * time.
 */
const COORDINATOR_TIMEOUT_MS = 15_000;

/** The number of failed etcd starts after which this replica gives up and needs the data of the other replicas. */
const MAX_FAILURES = 3;

/**
 * Creates the function that runs one polling iteration. An iteration does nothing unless a restore is waiting for its
 * outcome, or an abort has not been recorded in etcd yet.
 */
export const createFollower = (deps: FollowerDeps) => {
  let unreachableSinceMs: number | null = null;

  /**
   * Used when no reachable replica knows the outcome. Reads the outcome from etcd, or tries to record an abort there if
   * the coordinator is not expected to return.
   */
  const resolveFromEtcd = async (
    record: RestoreRecord,
    decision: { readonly reason: string; readonly mayReconnect: boolean },
    signal: AbortSignal,
  ): Promise<void> => {
    if (!deps.hasQuorum()) return;
    const { id } = record.operation;
    unreachableSinceMs ??= deps.clock.monotonic();
    const shouldWait = decision.mayReconnect && deps.clock.monotonic() - unreachableSinceMs < COORDINATOR_TIMEOUT_MS;
    const request = shouldWait
      ? deps.register.getOutcome(id, signal)
      : tryAbortInEtcd(deps, { ...record, reason: decision.reason }, signal);
    const outcome = await request.catch((error: unknown) => {
      if (!signal.aborted)
        deps.logger.info(
          { id, chain: errorChain(error) },
          'failed to read the outcome of the restore from etcd; retrying',
        );
      return null;
    });
    if (outcome === 'decided') await commit(id, 'the restore was committed');
    else if (outcome === 'aborted' || outcome === 'returned') await abort(id, decision.reason);
  };
  const commit = async (id: string, reason: string): Promise<void> => {
    deps.logger.info({ id, reason }, 'proceeding with the restore');
    await deps.participant.commit(id);
  };
  const abort = async (id: string, reason: string): Promise<void> => {
    deps.logger.info({ id, reason }, 'aborting the restore');
    await deps.participant.abort(id, reason);
  };

  /** Handles a restore whose data this replica has switched to but has not served yet. */
  const followSwitched = async (
    { operation, phase, failures }: RestoreRecord,
    decision: RestoreDecision,
  ): Promise<void> => {
    const { id } = operation;
    const failure = phase === 'switched' ? deps.getEtcdFailure() : null;
    if (failure !== null) return deps.journal.fail(id, failure);
    if (decision.act === 'abort') return deps.participant.rollBack(id, decision.reason);
    if (decision.act !== 'left-behind') return;
    if (failures < MAX_FAILURES) deps.restartSoon();
    else deps.onLeftBehind(decision.reason);
  };

  return async (signal: AbortSignal): Promise<void> => {
    const record = deps.journal.current();
    if (record === null) return;
    const { operation, phase } = record;
    if (phase === 'aborted' && !record.isReported && deps.hasQuorum()) return recordLocalAbort(deps, record, signal);
    const hasSwitched = phase === 'switched' || phase === 'failed';
    if (!hasSwitched && (phase !== 'prepared' || deps.isCoordinating(operation.id))) return;
    const peerStates = await fetchPeerStates(deps, operation, signal);
    const decision = decideRestore({ name: deps.selfName, phase, coordinator: operation.coordinator }, peerStates);
    if (decision.act !== 'read-decision' || !decision.mayReconnect) unreachableSinceMs = null;
    if (signal.aborted) return;
    if (hasSwitched) return followSwitched(record, decision);
    if (decision.act === 'read-decision') await resolveFromEtcd(record, decision, signal);
    if (decision.act === 'commit') await commit(operation.id, decision.reason);
    if (decision.act === 'abort') await abort(operation.id, decision.reason);
  };
};

type RecordOutcomeDeps = Pick<FollowerDeps, 'register' | 'clock' | 'selfName'>;

/**
 * Records an abort in etcd unless the restore is already committed, and returns the resulting outcome. Throws if etcd
 * is unavailable.
 */
export const tryAbortInEtcd = async (
  deps: RecordOutcomeDeps,
  record: RestoreRecord,
  signal: AbortSignal,
): Promise<RestoreOutcome> => (await recordOutcome(deps, { record, outcome: 'aborted' }, signal)) ?? 'aborted';

type AbortedRestore = { readonly record: RestoreRecord; readonly outcome: 'aborted' | 'returned' };

const recordOutcome = async (
  { register, clock, selfName }: RecordOutcomeDeps,
  { record, outcome }: AbortedRestore,
  signal: AbortSignal,
): Promise<RestoreOutcome | null> =>
  (
    await register.close(
      buildRestoreCompletion(record, { outcome, replica: selfName, atMs: clock.now(), counts: null }),
      signal,
    )
  )?.outcome ?? null;

/**
 * Records a local abort in etcd. If etcd shows the restore as committed, all replicas have rolled it back, so the
 * outcome becomes `returned`.
 */
const recordLocalAbort = async (deps: FollowerDeps, record: RestoreRecord, signal: AbortSignal): Promise<void> => {
  if ((await tryAbortInEtcd(deps, record, signal)) === 'decided')
    await recordOutcome(deps, { record, outcome: 'returned' }, signal);
  await deps.journal.markRecorded(record.operation.id, {});
};
