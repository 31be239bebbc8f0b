/**
 * The cluster restore service of one replica, which the API, the other replicas and the startup code call. This file
 * handles orders, aborts and status. `start-operation.ts` starts new restores and undos.
 */
import type { RestorePlan, RestoreStatus, RestoreStatusOutput } from '@quorate/core/api/restore';
import {
  isCommitted,
  isRestoreInProgress,
  type RestoreRecord,
  type RestoreRequester,
} from '@quorate/core/cluster-restore/restore/operation';
import type { ForwardedRestore, RestoreOrder, RestoreProgress } from '@quorate/core/cluster-restore/restore/wire';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { createFeed } from '@quorate/kit/feed';
import { isSuperseded, isSwitchingData, isUnreviewed } from './journal-status';
import { createParticipant } from './participant';
import { createFollower, fetchPeerStates, tryAbortInEtcd } from './resolve-outcome';
import {
  canUndoRestore,
  getLocalReadiness,
  planLocally,
  type RestoreContext,
  type RestoreRequest,
  type RestoreServiceDeps,
  requireConfirmation,
} from './restore-context';
import {
  findPendingRestore,
  findUnjournaledRequest,
  isHandling,
  isRepeatedRequest,
  startRestore,
  startUndo,
} from './start-operation';

export type RestoreService = ReturnType<typeof createRestoreService>;

/** How long the status keeps showing a rejected request. */
const REJECTION_VISIBLE_MS = 3_600_000;

/** Creates the cluster restore service. The caller must call `follow` periodically. */
export const createRestoreService = (deps: RestoreServiceDeps) => {
  const { journal } = deps;
  const participant = createParticipant(deps);
  const context: RestoreContext = {
    ...deps,
    participant,
    coordinating: new Set(),
    inFlightRequests: new Map(),
    leftBehindReason: createFeed<string | null>(null),
  };
  const follow = createFollower({
    ...context,
    isCoordinating: (id) => context.coordinating.has(id),
    onLeftBehind: context.leftBehindReason.set,
  });
  return {
    readiness: () => getLocalReadiness(deps),
    progress: (id: string): RestoreProgress => {
      const local = participant.progress(id);
      if (local.phase !== null && isCommitted(local.phase) && !isUnreviewed(journal.current()))
        return { ...local, isReviewed: local.phase !== 'committed' };
      return local.phase === null && isHandling(context, id) ? { ...local, phase: 'preparing' } : local;
    },
    handleOrder: (order: RestoreOrder, from: { readonly memberName: string }) => handleOrder(context, order, from),
    /**
     * Returns the path of the snapshot that other replicas download.
     * @throws AppError `NOT_FOUND` unless this replica is coordinating the restore.
     */
    getSnapshotToServe: (id: string) => getSnapshotToServe(deps, id),
    /**
     * Plans the restore on a replica that has the backup.
     * @throws AppError `NOT_FOUND` if no replica has it.
     */
    plan: async (name: string, signal: AbortSignal): Promise<RestorePlan> => {
      const url = await deps.findReplicaWithBackup(name, signal);
      return url === null ? (await planLocally(deps, name, signal)).plan : deps.fetchPlan(url, name, signal);
    },
    planLocally: async (name: string, signal: AbortSignal): Promise<RestorePlan> =>
      (await planLocally(deps, name, signal)).plan,
    apply: async (
      input: { readonly name: string; readonly confirm: string },
      request: RestoreRequest,
      signal: AbortSignal,
    ): Promise<{ id: string }> => {
      requireConfirmation(input.confirm, input.name, 'backup name');
      if (isRepeatedRequest(context, request.id)) return { id: request.id };
      const url = await deps.findReplicaWithBackup(input.name, signal);
      return url === null
        ? startRestore(context, input.name, request)
        : deps.forwardRequest(url, { ...request, name: input.name }, signal);
    },
    /** Starts a restore that was forwarded by a replica without a copy of the backup. */
    applyForwarded: ({ name, ...request }: ForwardedRestore): Promise<{ id: string }> =>
      startRestore(context, name, request),
    undo: (input: { readonly id: string; readonly confirm: string }, request: RestoreRequest) =>
      startUndo(context, input, request),
    abort: (id: string, requester: RestoreRequester, signal: AbortSignal) =>
      abort(context, { id, by: requester }, signal),
    status: async (signal: AbortSignal): Promise<Omit<RestoreStatusOutput, 'review'>> => {
      const pending = await findUnjournaledRequest(context, signal);
      const isRejected = pending?.phase === 'aborted';
      const isRecentRejection = isRejected && deps.clock.now() - pending.operation.startedAtMs < REJECTION_VISIBLE_MS;
      const record = isRejected ? journal.current() : (pending ?? journal.current());
      return {
        restore:
          record === null || isSuperseded(record, deps.generation) ? null : await buildStatus(context, record, signal),
        refused: isRecentRejection ? toRejectedStatus(pending) : null,
      };
    },
    /** Polls once for the outcome of an unfinished restore. */
    follow,
    isSwitching: (): boolean => isSwitchingData(journal.current()),
    findPending: (signal: AbortSignal) => findPendingRestore(context, signal),
    /**
     * Returns whether a restore is in progress. Backup copies and verifications wait meanwhile, because the restore
     * needs the disks and CPUs of all replicas.
     */
    isInProgress: (): boolean => {
      const record = journal.current();
      return record !== null && isRestoreInProgress(record);
    },
    /**
     * Returns whether the restored data has yet to be finalized. Writes must wait until then, because the data still
     * lacks the recent events and audit entries.
     */
    isFinalizing: (): boolean => journal.current()?.phase === 'switched' && journal.current()?.isReported === false,
    /**
     * Handles an error that kept the replica from starting, and returns the error to exit with. If the replica has just
     * switched to restored data, the other replicas must learn of the failure and decide what happens. The call
     * therefore keeps the replica and its listeners running until all replicas roll back, or until the others serve the
     * data without this replica.
     */
    handleStartupError: async (error: AppError, signal: AbortSignal): Promise<AppError> => {
      const record = journal.current();
      if (signal.aborted || (record?.phase !== 'switched' && record?.phase !== 'failed')) return error;
      // The cluster has moved on without this replica, so the restored data is not the cause.
      if (error.code === 'GENERATION_FENCED' || error.code === 'MEMBER_REMOVED') return error;
      deps.logger.warn(
        { chain: errorChain(error) },
        'failed to start with the restored data; waiting for the other replicas to decide whether to roll back',
      );
      if (record.phase === 'switched') await journal.fail(record.operation.id, errorChain(error).join(': '));
      for await (const reason of context.leftBehindReason.watch(signal))
        if (reason !== null)
          return new AppError('DATA_DIR_CORRUPT', {
            message: `etcd cannot start with the restored data on this host, and ${reason}`,
            cause: error,
            data: error.data,
          });
      return error;
    },
  };
};

/**
 * Executes an order from the operation's coordinator.
 * @throws AppError `FORBIDDEN` if another replica sent the order.
 */
const handleOrder = async (
  { participant, journal }: RestoreContext,
  order: RestoreOrder,
  from: { readonly memberName: string },
): Promise<RestoreProgress> => {
  const id = order.order === 'prepare' ? order.operation.id : order.id;
  const coordinator =
    order.order === 'prepare' ? order.operation.coordinator : journal.current()?.operation.coordinator;
  if (coordinator !== from.memberName)
    throw new AppError('FORBIDDEN', {
      message: `host ${from.memberName} is not the coordinator of restore ${id}`,
      hint: 'Only the host that received the restore request can coordinate the restore.',
    });
  if (order.order === 'prepare') await participant.prepare(order.operation);
  else if (order.order === 'commit') await participant.commit(id);
  else await participant.abort(id, order.reason);
  return participant.progress(id);
};

const getSnapshotToServe = ({ journal, selfName, getSnapshotPath }: RestoreServiceDeps, id: string): string => {
  const record = journal.current();
  if (
    record?.operation.id === id &&
    record.operation.coordinator === selfName &&
    record.operation.source !== null &&
    isRestoreInProgress(record)
  )
    return getSnapshotPath(record.operation.source.name);
  throw new AppError('NOT_FOUND', { message: `restore ${id} is not in progress on this host` });
};

const toRejectedStatus = ({ operation, reason }: RestoreRecord): RestoreStatusOutput['refused'] => ({
  id: operation.id,
  name: operation.source?.name ?? null,
  by: operation.by,
  at: new Date(operation.startedAtMs).toISOString(),
  reason: reason ?? 'the restore was aborted',
});

/**
 * Aborts an operation that has not been committed. Without quorum, the abort proceeds if no reachable replica has
 * committed.
 *
 * @throws AppError `NOT_FOUND` if the operation is unknown, or `RESTORE_REFUSED` if it is committed.
 */
const abort = async (
  context: RestoreContext,
  { id, by: requester }: { readonly id: string; readonly by: RestoreRequester },
  signal: AbortSignal,
): Promise<void> => {
  const local = context.journal.current();
  const record = local?.operation.id === id ? local : await findUnjournaledRequest(context, signal);
  if (record?.operation.id !== id)
    throw new AppError('NOT_FOUND', { message: `restore ${id} is not in progress on this host` });
  if (record.phase === 'aborted' || record.phase === 'returning') return;
  const alreadyCommittedError = (source: string) =>
    new AppError('RESTORE_REFUSED', {
      message: `restore ${id} is already committed (according to ${source}) and cannot be aborted; you can undo it after it finishes`,
    });
  const committedPeer = (await fetchPeerStates(context, record.operation, signal)).find(
    ({ state: phase }) => phase !== 'silent' && phase !== 'unknown' && isCommitted(phase),
  );
  if (committedPeer !== undefined) throw alreadyCommittedError(committedPeer.name);
  if (record.phase !== 'preparing' && record.phase !== 'prepared') throw alreadyCommittedError(context.selfName);
  const reason = `aborted by ${requester.actor.name}`;
  if (
    context.hasQuorum() &&
    (await tryAbortInEtcd(context, { ...record, reason, endedBy: requester }, signal)) === 'decided'
  )
    throw alreadyCommittedError('the record in etcd');
  await context.participant.abort(id, reason, requester);
};

const buildStatus = async (
  deps: RestoreServiceDeps,
  record: RestoreRecord,
  signal: AbortSignal,
): Promise<RestoreStatus> => {
  const { operation, phase, reason, steps } = record;
  const peerStates = await fetchPeerStates(deps, operation, signal);
  const others = peerStates.map(({ name, state: phase }) => ({
    name,
    isReachable: phase !== 'silent',
    phase: phase === 'silent' || phase === 'unknown' ? null : phase,
  }));
  return {
    id: operation.id,
    kind: operation.kind,
    name: operation.source?.name ?? null,
    coordinator: operation.coordinator,
    by: operation.by,
    startedAt: new Date(operation.startedAtMs).toISOString(),
    fromGeneration: operation.fromGeneration,
    toGeneration: operation.toGeneration,
    phase,
    reason,
    reportedBy: deps.selfName,
    canUndo: await canUndoRestore(deps, record),
    counts: record.counts,
    steps: steps.map(({ atMs, text }) => ({ at: new Date(atMs).toISOString(), text })),
    replicas: [{ name: deps.selfName, isReachable: true, phase }, ...others].toSorted((a, b) =>
      a.name < b.name ? -1 : 1,
    ),
  };
};
