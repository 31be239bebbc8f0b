/**
 * Starts a cluster restore or an undo for `restore-service.ts`. Each request leads to at most one operation: the
 * operation's ID is derived from the request, and the request is recorded in etcd before any replica prepares.
 */

import type { RestoreOperation, RestorePhase, RestoreRecord } from '@quorate/core/cluster-restore/restore/operation';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { RESTORE_CONTENDER } from '@quorate/core/tasks/exclusion';
import type { Obstacle } from '../../../platform/operations/start';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import { buildRestoreCompletion, toJournalRecord } from './completion';
import { coordinateRestore } from './coordinate';
import { findHighestRevision, nextGeneration } from './high-water-marks';
import { listVoters } from './plan';
import { fetchPeerStates } from './resolve-outcome';
import {
  canUndoRestore,
  planLocally,
  type RestoreContext,
  type RestoreRequest,
  requireConfirmation,
} from './restore-context';
import { isPendingOutcome, type OutcomeRecord } from './store';

/** How long a coordinator may be unreachable before another replica aborts its request. */
const COORDINATOR_TIMEOUT_MS = 15_000;
/** How long a status request waits for etcd to return the outcome record. */
const OUTCOME_READ_TIMEOUT_MS = 1_000;
/** How long a request with the same idempotency key counts as a retry, as for other mutations. */
const RETRY_WINDOW_MS = 24 * 3_600_000;

type StartOptions = { readonly snapshot: string; readonly plan: () => Promise<OperationPlan> };
type OperationPlan = Omit<
  RestoreOperation,
  'id' | 'coordinator' | 'by' | 'requester' | 'startedAtMs' | 'fromGeneration' | 'toGeneration'
>;

/**
 * Starts a restore from this replica's copy of the backup.
 * @throws AppError `RESTORE_REFUSED` if a check fails or another operation is in progress.
 */
export const startRestore = (context: RestoreContext, name: string, request: RestoreRequest): Promise<{ id: string }> =>
  startOnce(context, request, {
    snapshot: name,
    plan: async () => {
      // etcd has just stored the request, which proves the quorum. The observed status can be a second older.
      const { plan, source, voters } = await planLocally({ ...context, hasQuorum: () => true }, name, context.signal);
      const failed = plan.checks.filter(({ verdict }) => verdict === 'fail');
      const [first] = failed;
      if (first !== undefined)
        throw new AppError('RESTORE_REFUSED', {
          message: `${first.host ?? first.id}: ${first.detail}`,
          data: { checks: failed },
        });
      const clusterToken = `${context.clusterToken.slice(0, 200)}-restored-${request.id}`;
      return {
        kind: 'restore',
        undoes: null,
        source,
        voters: [...voters],
        clusterToken,
        ...(await findHighestRevision(context, voters, context.signal)),
      };
    },
  });

/**
 * Starts the undo of the restore `id`.
 * @throws AppError `CONFIRMATION_REQUIRED`, or `RESTORE_REFUSED` if the restore cannot be undone.
 */
export const startUndo = async (
  context: RestoreContext,
  { id, confirm }: { readonly id: string; readonly confirm: string },
  request: RestoreRequest,
): Promise<{ id: string }> => {
  requireConfirmation(confirm, id, 'restore ID');
  return startOnce(context, request, {
    snapshot: '',
    plan: async () => {
      const record = context.journal.current();
      if (record?.operation.id === id && (await canUndoRestore(context, record)))
        return { ...record.operation, kind: 'undo', undoes: id, source: null, undoesUnreviewed: false };
      throw new AppError('RESTORE_REFUSED', {
        message: `host ${context.selfName} cannot undo restore ${id}: the previous data is no longer available, or the restore never finished`,
      });
    },
  });
};

/**
 * Starts the operation, unless the same request is already being handled, in which case both calls share the result.
 */
const startOnce = (
  context: RestoreContext,
  request: RestoreRequest,
  options: StartOptions,
): Promise<{ id: string }> => {
  const inFlight = context.inFlightRequests.get(request.id);
  if (inFlight !== undefined) return inFlight;
  const started = startOperation(context, request, options).finally(() => context.inFlightRequests.delete(request.id));
  context.inFlightRequests.set(request.id, started);
  return started;
};

/**
 * Registers the request in etcd, plans the operation and starts preparing it. Coordination continues in the background,
 * because the client may disconnect.
 */
const startOperation = async (
  context: RestoreContext,
  { id, by, isAccepted }: RestoreRequest,
  { snapshot, plan }: StartOptions,
): Promise<{ id: string }> => {
  const { journal, clock, generation, selfName, signal } = context;
  if (isRepeatedRequest(context, id)) return { id };
  const name = by.actor.name;
  const startedAtMs = clock.now();
  const outcomeRecord: OutcomeRecord = {
    v: 1,
    id,
    outcome: 'requested',
    snapshot,
    coordinator: selfName,
    by: name,
    requester: by,
    reason: null,
    startedAtMs,
    atMs: startedAtMs,
    counts: null,
  };
  if (!(await registerRequest(context, outcomeRecord))) return { id };
  context.coordinating.add(id);
  context.failpoint('restore:requested');
  try {
    const planned = await requireNoOperation(context)
      .then(plan)
      .catch((error: unknown) => rejectRequest(context, outcomeRecord, error));
    const toGeneration = await nextGeneration(context, planned.voters, signal);
    // If this replica stalled during planning, the other replicas may have aborted the request.
    if ((await context.register.getOutcome(id, signal)) !== null)
      throw new AppError('RESTORE_REFUSED', { message: 'the restore was aborted during planning' });
    const metadata = {
      id,
      coordinator: selfName,
      by: name,
      requester: by,
      startedAtMs,
      fromGeneration: generation,
      fromGenerationSinceMs: context.generationSinceMs,
      toGeneration,
      isAccepted,
    };
    const operation = { ...planned, ...metadata };
    await context.participant
      .prepare(operation)
      .catch((error: unknown) => rejectRequest(context, outcomeRecord, error));
    void coordinateRestore(context, operation, signal)
      .catch((error: unknown) =>
        context.logger.error({ id, chain: errorChain(error) }, 'failed to save the progress of the restore'),
      )
      .then(() => {
        context.coordinating.delete(id);
        const record = journal.current();
        if (record?.operation.id === id && record.phase === 'committed') context.restartSoon();
      });
    return { id };
  } catch (error) {
    context.coordinating.delete(id);
    throw error;
  }
};

/** No operation can start once the request is in etcd, so this check stays true. Throws `OPERATION_IN_PROGRESS`. */
const requireNoOperation = async ({ findConflict, signal }: RestoreContext): Promise<void> => {
  const conflict = await findConflict(signal);
  if (conflict !== null) throw conflict;
};

/** Returns the restore that keeps long operations from starting, or null. Throws the errors of etcd. */
export const findPendingRestore = async (context: RestoreContext, signal: AbortSignal): Promise<Obstacle | null> => {
  const found = await context.register.getLatest(signal);
  const current = found && (await abortIfAbandoned(context, found));
  if (current === null || !isPendingOutcome(current.outcome) || (await isObsoleteCommit(context, current))) return null;
  const { id, by, startedAtMs } = current;
  return { ...RESTORE_CONTENDER, id, kind: 'cluster.restore', title: 'cluster restore', startedBy: by, startedAtMs };
};

const isKeyExpired = ({ clock }: RestoreContext, { startedAtMs }: { readonly startedAtMs: number }): boolean =>
  clock.now() - startedAtMs > RETRY_WINDOW_MS;

const reusedKeyError = (id: string): AppError =>
  new AppError('IDEMPOTENCY_MISMATCH', {
    message: `nothing was restored, because this idempotency key belongs to the earlier restore ${id}`,
    hint: advice`Check ${step('show-cluster-restore')}. To start another restore, send the request with a new Idempotency-Key.`,
  });

/**
 * Returns true if the request is a retry of this replica's latest operation.
 *
 * @throws AppError `IDEMPOTENCY_MISMATCH` if the request's operation is over a day old, or another one has followed it.
 */
export const isRepeatedRequest = (context: RestoreContext, id: string): boolean => {
  const record = context.journal.current();
  if (!isInJournal(record, id)) return false;
  if (record?.operation.id !== id || isKeyExpired(context, record.operation)) throw reusedKeyError(id);
  return true;
};

/** Returns whether the journal contains the operation, as the current one or an earlier one. */
const isInJournal = (record: RestoreRecord | null, id: string): boolean =>
  record !== null && (record.operation.id === id || record.earlier.includes(id));

/** Returns whether this process is working on the operation, which includes registering it in etcd. */
export const isHandling = ({ coordinating, inFlightRequests }: RestoreContext, id: string): boolean =>
  coordinating.has(id) || inFlightRequests.has(id);

/**
 * Registers the request in etcd and returns whether this replica must coordinate it. Returns false if another replica
 * coordinates the same request, or the request has already been carried out.
 *
 * @throws AppError `RESTORE_REFUSED` if the request was aborted or another operation is in progress.
 */
const registerRequest = (context: RestoreContext, outcomeRecord: OutcomeRecord): Promise<boolean> => {
  let supersedes: string | null = null;
  return retryOnConflict({ signal: context.signal }, async () => {
    const found: OutcomeRecord | null = await context.register
      .request(outcomeRecord, { supersedes, signal: context.signal })
      .catch((error: unknown) => rethrowWithUndoHint(outcomeRecord, error));
    if (found === null) return true;
    // Only coordination counts as local work here. Otherwise, the retry that is being handled now would make a request
    // that an earlier process abandoned look active.
    const current: OutcomeRecord = await abortIfAbandoned(context, found, context.coordinating.has(found.id));
    if (current.id === outcomeRecord.id) {
      if (isKeyExpired(context, current)) throw reusedKeyError(current.id);
      if (current.outcome !== 'aborted') return false;
      throw new AppError('RESTORE_REFUSED', { message: current.reason ?? 'the restore was aborted' });
    }
    if (isPendingOutcome(current.outcome) && !(await isObsoleteCommit(context, current)))
      throw new AppError('RESTORE_REFUSED', {
        message: `another restore is in progress: ${current.snapshot || 'undo of a previous restore'}, requested by ${current.by} on ${current.coordinator}`,
        hint: advice`Check its progress with ${step('show-cluster-restore')}.`,
        data: { inProgress: current.id },
      });
    supersedes = current.id;
    return RETRY;
  });
};

/** Records the request as aborted in etcd, so that every replica rejects a retry, then rethrows the error. */
const rejectRequest = async (context: RestoreContext, outcomeRecord: OutcomeRecord, error: unknown): Promise<never> => {
  const reason = errorChain(error).join(': ');
  await abortRequest(context, outcomeRecord, reason).catch((thrown: unknown) =>
    context.logger.warn(
      { id: outcomeRecord.id, chain: errorChain(thrown) },
      'failed to record that a restore was rejected',
    ),
  );
  throw error;
};

const abortRequest = async (
  context: RestoreContext,
  outcomeRecord: OutcomeRecord,
  reason: string,
): Promise<OutcomeRecord> => {
  const record = {
    ...toJournalRecord(outcomeRecord, { voters: listVoters(context.members()), fromGeneration: context.generation }),
    reason,
  };
  const completion = buildRestoreCompletion(record, {
    outcome: 'aborted',
    replica: context.selfName,
    atMs: context.clock.now(),
    counts: null,
  });
  return (await context.register.close(completion, context.signal)) ?? { ...outcomeRecord, outcome: 'aborted', reason };
};

/**
 * Rethrows the error. If an undo failed because there is no quorum, it adds a hint about running the undo on each host.
 */
const rethrowWithUndoHint = ({ snapshot }: OutcomeRecord, error: unknown): never => {
  if (snapshot !== '' || !isAppError(error, 'NO_QUORUM')) throw error;
  throw new AppError('NO_QUORUM', {
    message: error.message,
    hint: 'Start the voters that are down. If they cannot start with the restored data, stop quorated on every host, then run "quorated restore undo" on each host.',
    cause: error.cause,
    data: error.data,
  });
};

/**
 * Aborts a request that is still in the state `requested` if its coordinator has restarted or is unreachable. Returns
 * the resulting record.
 */
const abortIfAbandoned = async (
  context: RestoreContext,
  outcomeRecord: OutcomeRecord,
  isLocalWork = isHandling(context, outcomeRecord.id),
): Promise<OutcomeRecord> => {
  const { coordinator, id } = outcomeRecord;
  if (outcomeRecord.outcome !== 'requested' || (coordinator === context.selfName && isLocalWork)) return outcomeRecord;
  const phase =
    coordinator === context.selfName
      ? context.participant.progress(id).phase
      : await fetchCoordinatorPhase(context, outcomeRecord);
  if (phase === null)
    return abortRequest(
      context,
      outcomeRecord,
      `the coordinating host ${coordinator} was interrupted before any data was changed`,
    );
  if (phase !== 'silent' || context.clock.now() - outcomeRecord.atMs < COORDINATOR_TIMEOUT_MS) return outcomeRecord;
  return abortRequest(context, outcomeRecord, `the coordinating host ${coordinator} is not responding`);
};

const fetchCoordinatorPhase = async (
  context: RestoreContext,
  { coordinator, id }: OutcomeRecord,
): Promise<RestorePhase | null | 'silent'> => {
  const url = context.members().find(({ name }) => name === coordinator)?.replicaUrl ?? null;
  if (url === null) return 'silent';
  return context.fetchProgress(url, id, context.signal).then(
    ({ phase }) => phase,
    () => 'silent' as const,
  );
};

/**
 * Returns whether a committed record is obsolete, because every voter has aborted the operation or does not know it.
 * This happens when the data that contains the record was rolled back or moved to another cluster.
 */
const isObsoleteCommit = async (context: RestoreContext, outcomeRecord: OutcomeRecord): Promise<boolean> => {
  if (outcomeRecord.outcome !== 'decided') return false;
  const { operation } = toJournalRecord(outcomeRecord, {
    voters: listVoters(context.members()),
    fromGeneration: context.generation,
  });
  const peerStates = [
    context.participant.progress(outcomeRecord.id).phase ?? 'unknown',
    ...(await fetchPeerStates(context, operation, context.signal)).map(({ state: phase }) => phase),
  ];
  return peerStates.every((phase) => phase === 'unknown' || phase === 'aborted');
};

/**
 * Returns the latest request in etcd if this replica's journal does not contain it, because it is not being prepared
 * yet or was aborted before preparation. Returns null otherwise.
 */
export const findUnjournaledRequest = async (
  context: RestoreContext,
  signal: AbortSignal,
): Promise<RestoreRecord | null> => {
  if (!context.hasQuorum()) return null;
  const found = await context.register
    .getLatest(AbortSignal.any([signal, AbortSignal.timeout(OUTCOME_READ_TIMEOUT_MS)]))
    .catch(() => null);
  if (found === null || isInJournal(context.journal.current(), found.id)) return null;
  const outcomeRecord = await abortIfAbandoned(context, found).catch(() => found);
  return outcomeRecord.outcome === 'requested' || outcomeRecord.outcome === 'aborted'
    ? toJournalRecord(outcomeRecord, { voters: listVoters(context.members()), fromGeneration: context.generation })
    : null;
};
