/**
 * The coordinator of a cluster restore, which uses a two-phase commit. The replica that received the request prepares
 * all replicas, commits, notifies the others, and restarts last.
 *
 * The commit is a record in etcd (`outcome-register.ts`). Until that record is written, every replica keeps its
 * existing data. Afterward, every replica switches to the restored data, even if the coordinator crashes at that
 * moment.
 */

import type { RestoreOperation, RestoreVoter } from '@quorate/core/cluster-restore/restore/operation';
import type { RestoreOrder, RestoreProgress } from '@quorate/core/cluster-restore/restore/wire';
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { succeeds } from '@quorate/core/errors/attempt';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Logger } from '@quorate/kit/logger';
import type { Journal } from './journal';
import type { OutcomeRegister } from './outcome-register';
import { isRetryableRestoreError, type Participant } from './participant';
import type { FetchProgress } from './resolve-outcome';

export type CoordinateDeps = {
  readonly journal: Journal;
  readonly participant: Participant;
  readonly selfName: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly failpoint: Failpoint;
  readonly register: Pick<OutcomeRegister, 'decide'>;
  readonly fetchProgress: FetchProgress;
  readonly order: (replicaUrl: string, order: RestoreOrder, signal: AbortSignal) => Promise<RestoreProgress>;
  /**
   * Creates a backup of the current data and returns its name. The backup protects the data if the set-aside
   * directories are lost.
   */
  readonly createSafetyBackup: (signal: AbortSignal) => Promise<string>;
};

const POLL_INTERVAL_MS = 100;
/** Long enough to transfer a gigabyte over a slow link and restore it on a slow disk. */
const PREPARE_TIMEOUT_MS = 30 * 60_000;
/** A replica that does not respond for this long is considered down. A normal restart takes less time. */
const UNRESPONSIVE_TIMEOUT_MS = 15_000;
const NOTIFY_ATTEMPTS = 3;
const NOTIFY_WAIT_MS = 500;

/**
 * Runs a restore or an undo until this replica is ready to restart. The outcome is written to the journal, so a failed
 * or aborted restore does not reject the promise.
 */
export const coordinateRestore = async (
  deps: CoordinateDeps,
  operation: RestoreOperation,
  signal: AbortSignal,
): Promise<void> => {
  const others = operation.voters.filter(({ name }) => name !== deps.selfName);
  const preparing = new AbortController();
  const prepareSignal = AbortSignal.any([signal, preparing.signal]);
  try {
    const createSafetyBackup = async () =>
      deps.journal.note(operation.id, `created safety backup ${await deps.createSafetyBackup(prepareSignal)}`);
    await Promise.all([
      ...others.map((other) => prepareReplica(deps, { operation, other }, prepareSignal)),
      deps.participant.waitUntilPrepared(),
      ...(operation.kind === 'restore' ? [createSafetyBackup()] : []),
    ]);
    await deps.journal.note(operation.id, 'all control plane hosts are prepared');
    const localProgress = deps.participant.progress(operation.id);
    if (localProgress.phase !== 'prepared')
      throw new AppError('RESTORE_REFUSED', {
        message: localProgress.reason ?? `${deps.selfName} failed to prepare the restore`,
      });
  } catch (thrown) {
    preparing.abort();
    if (signal.aborted) return;
    return abortOnAllReplicas(deps, { id: operation.id, others, reason: toAppError(thrown).message }, signal);
  }
  const isDecided = await deps.register.decide(operation, signal).catch((error: unknown) => {
    // The commit may have succeeded. Do nothing until the outcome is known, which `resolve-outcome.ts` polls for.
    if (!signal.aborted)
      deps.logger.warn(
        { id: operation.id, chain: errorChain(error) },
        'could not confirm yet whether the restore was committed',
      );
    return null;
  });
  if (isDecided === null) return;
  if (!isDecided)
    return abortOnAllReplicas(
      deps,
      { id: operation.id, others, reason: 'the restore was aborted during preparation' },
      signal,
    );
  deps.failpoint('restore:decided');
  await deps.journal.advance(operation.id, 'committed', {
    text: 'committed: all control plane hosts will switch to the restored data',
  });
  // Wait only briefly for an unresponsive replica, because the others may need this replica to switch too before they
  // can serve the restored data.
  const stopWaiting = new AbortController();
  const notified = notifyReplicas(deps, { others, order: { order: 'commit', id: operation.id } }, signal).finally(() =>
    stopWaiting.abort(),
  );
  await Promise.race([notified, deps.clock.sleep(NOTIFY_WAIT_MS, stopWaiting.signal).catch(() => undefined)]);
};

type AbortOptions = { readonly id: string; readonly others: readonly RestoreVoter[]; readonly reason: string };

const abortOnAllReplicas = async (
  deps: CoordinateDeps,
  { id, others, reason }: AbortOptions,
  signal: AbortSignal,
): Promise<void> => {
  deps.logger.warn({ id, reason }, 'the restore was aborted without changing any data');
  await deps.participant.abort(id, reason);
  await notifyReplicas(deps, { others, order: { order: 'abort', id, reason: reason.slice(0, 500) } }, signal);
};

type PrepareTarget = { readonly operation: RestoreOperation; readonly other: RestoreVoter };

/**
 * Orders another replica to prepare, and polls until it is prepared. Throws if it fails, times out or stops responding.
 */
const prepareReplica = async (
  deps: CoordinateDeps,
  { operation, other }: PrepareTarget,
  signal: AbortSignal,
): Promise<void> => {
  const { clock } = deps;
  const replicaError = (message: string) =>
    new AppError('RESTORE_REFUSED', { message: `${other.name}: ${message}`, data: { replica: other.name } });
  const deadline = clock.monotonic() + PREPARE_TIMEOUT_MS;
  let lastProgress: RestoreProgress | null = null;
  let lastResponseAtMs = clock.monotonic();
  while (lastProgress === null || lastProgress.phase === 'preparing') {
    // An order can succeed although its response is lost. Sending it again is safe, because orders are idempotent.
    const request: Promise<RestoreProgress> =
      lastProgress === null
        ? deps.order(other.replicaUrl, { order: 'prepare', operation }, signal)
        : deps.fetchProgress(other.replicaUrl, operation.id, signal);
    const response = await request.catch((error: unknown) => {
      if (signal.aborted || (lastProgress === null && !isRetryableRestoreError(error))) throw error;
      return null;
    });
    if (response !== null) {
      lastProgress = response;
      lastResponseAtMs = clock.monotonic();
    }
    if (response !== null && response.phase !== 'preparing') break;
    if (clock.monotonic() > deadline) throw replicaError('timed out while preparing the restore');
    if (clock.monotonic() - lastResponseAtMs > UNRESPONSIVE_TIMEOUT_MS)
      throw replicaError('the host is not responding');
    await clock.sleep(POLL_INTERVAL_MS, signal);
  }
  if (lastProgress?.phase !== 'prepared')
    throw replicaError(
      lastProgress?.reason ?? `the host is not prepared (restore phase: ${lastProgress?.phase ?? 'unknown'})`,
    );
  await deps.journal.note(operation.id, `${other.name} is prepared`);
};

/**
 * Sends the order to the other replicas, with retries. Never throws, because a replica that misses the order polls for
 * the outcome.
 */
const notifyReplicas = async (
  deps: CoordinateDeps,
  { others, order }: { readonly others: readonly RestoreVoter[]; readonly order: RestoreOrder },
  signal: AbortSignal,
): Promise<void> => {
  await Promise.all(
    others.map(async ({ name, replicaUrl }) => {
      for (let attemptsLeft = NOTIFY_ATTEMPTS; attemptsLeft > 0; attemptsLeft -= 1) {
        const isDelivered = await succeeds(deps.order(replicaUrl, order, signal));
        if (isDelivered || signal.aborted) return;
      }
      deps.logger.warn(
        { replica: name, order: order.order },
        'failed to notify a replica about the restore; the replica will poll for the outcome',
      );
    }),
  );
};
