/**
 * Applies each mutation once and records it in the audit log, no matter how often or on which replica a request with
 * the same idempotency key is retried. The RPC middleware calls it for every recorded mutation.
 *
 * A mutation first creates a `running` record. One transaction then writes the audit entry, stores the response and
 * deletes that record. If an attempt fails temporarily or its replica dies, the record moves to the phase `retry`, and
 * the next request with the key runs the mutation again. See DESIGN.md.
 */

import { createHmac } from 'node:crypto';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { isEtcdFailure } from '@quorate/etcd/errors';
import { randomHex } from '@quorate/kit/ids';
import { memoizeByObject } from '@quorate/kit/memoize';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import { measureChange, putCharge } from '../budgets/charges';
import { withoutConfirmation } from '../consent/consent';
import type { ServiceContext } from '../context';
import type { Outcome } from '../store/group-member';
import type { Stored } from '../store/records';
import type { Txn } from '../store/txn';
import { runInGroup } from './group-commit';
import {
  classifyOutcome,
  createSeed,
  decryptOutcome,
  type IdempotencyDeps,
  type IdentifiedMutation,
  isServerFailure,
  isStoreUnavailable,
  type Mutation,
  type MutationHandler,
  type MutationResult,
  mismatchError,
  NONCE_BYTES,
  RECORD_SHORT_TIMEOUT_MS,
  RECORD_TIMEOUT_MS,
  toAuditRecord,
  toStoredResponse,
} from './mutation';
import { toKeyName } from './retention';
import { createIdempotencyStore, type IdempotencyStore, type MutationRecord } from './store';
import { createSweep } from './sweep';

/** The parts of the audit service that this service uses. */
type AuditHooks = {
  readonly append: IdempotencyDeps['appendAudit'];
  readonly toPendingPut: IdempotencyDeps['toPendingAuditPut'];
  readonly onPendingWritten: IdempotencyDeps['onPendingAuditWritten'];
};

/** Creates the service. `sweep` runs one check for mutations whose replica died before recording them. */
export const createIdempotencyService = (
  context: Pick<ServiceContext, 'clock' | 'clusterKey' | 'etcd' | 'failpoint' | 'logger' | 'self'>,
  { append, toPendingPut, onPendingWritten }: AuditHooks,
) => {
  const { clock, clusterKey, failpoint } = context;
  const store = createIdempotencyStore(context.etcd, clock);
  const logger = context.logger.child({ component: 'audit' });
  const audit = { appendAudit: append, toPendingAuditPut: toPendingPut, onPendingAuditWritten: onPendingWritten };
  const { run, isRunning } = createMutationRunner({
    store,
    ...audit,
    clusterKey,
    clock,
    logger,
    replica: context.self().name,
    failpoint,
  });
  return { run, sweep: createSweep({ store, appendAudit: append, clock, isRunning }) };
};
export type IdempotencyService = ReturnType<typeof createIdempotencyService>;

/** How long a retry waits for an attempt on another replica before it takes over and runs the mutation again. */
const TAKEOVER_AFTER_MS = 500;
const POLL_INTERVAL_MS = 25;

/** A mutation record that the current attempt owns. */
type OwnedMutation = {
  readonly id: string;
  readonly digest: string | null;
  readonly record: Stored<MutationRecord>;
  readonly isRetry: boolean;
};

export const createMutationRunner = (deps: IdempotencyDeps) => {
  /** The attempts that are running on this replica, by mutation ID. */
  const inFlight = new Map<string, Promise<unknown>>();

  const execute = async (request: IdentifiedMutation, run: MutationHandler): Promise<Outcome> => {
    const { budgetError, describeInGroup } = request.mutation;
    if (budgetError !== undefined && !(await isRunningOrFinished(deps, request))) throw budgetError;
    if (describeInGroup !== undefined) return runInGroup(deps, { ...request, describe: describeInGroup }, run);
    const fastOutcome = request.mutation.isOneWrite ? await runOneWrite(deps, request, run) : null;
    if (fastOutcome !== null) return fastOutcome;
    const owned = await acquire(deps, request);
    if ('response' in owned) return owned.response;
    const seed = createSeed(deps, request, owned.record.value.nonce);
    const { isRetry, record } = owned;
    const receipts = owned.digest === null ? undefined : deps.store.openReceipts({ lease: record.lease, isRetry });
    const result = await run({ idempotency: { seed, isRetry, receipts } });
    deps.failpoint('mutation:ran');
    const outcome = await settle(deps, { mutation: request.mutation, owned, ran: result }).catch((error: unknown) => {
      throw withUnknownOutcome(toAppError(error));
    });
    // "Not applied" describes only the last write. A change with several writes may have applied the earlier ones.
    const isPartial =
      !outcome.ok &&
      outcome.error.data.outcome === 'not-applied' &&
      isServerFailure(outcome.error) &&
      (outcome.error.code !== 'NO_SPACE' || isEtcdFailure(outcome.error, 'no-space'));
    return isPartial ? { ok: false, error: withUnknownOutcome(outcome.error) } : outcome;
  };

  return {
    /** Returns whether this replica is currently running the mutation with this ID. */
    isRunning: (id: string): boolean => inFlight.has(id),
    /**
     * Runs a mutation, or returns the stored outcome for its idempotency key. An error of the mutation itself is
     * returned as an outcome.
     * @throws AppError `IDEMPOTENCY_MISMATCH` if the key was used for a different request, `CA_KEY_MISSING` if this
     *   replica lacks the cluster key, or an etcd error. After an etcd error, a retry with the key reveals the outcome.
     */
    run: async (mutation: Mutation, run: MutationHandler): Promise<Outcome> => {
      if (mutation.key !== null && deps.clusterKey() === null)
        throw new AppError('CA_KEY_MISSING', {
          message: 'this replica cannot process idempotency keys yet, because it does not have the cluster key',
        });
      const id = mutation.key === null ? randomHex(32) : toKeyName(mutation.identity, mutation.key);
      const digest = mutation.key === null ? null : hashRequest(deps, mutation);
      for (;;) {
        const earlier = inFlight.get(id);
        if (earlier !== undefined) await untilSettled(earlier, mutation.signal);
        if (inFlight.has(id)) continue;
        const attempt = execute({ id, digest, mutation }, run);
        inFlight.set(id, attempt);
        try {
          return await attempt;
        } finally {
          inFlight.delete(id);
        }
      }
    },
  };
};

/** An attempt that has failed temporarily does not count, because a caller could repeat it without a limit. */
const isRunningOrFinished = async ({ store }: IdempotencyDeps, { id, mutation }: IdentifiedMutation) => {
  const found = await store.find(id, { signal: mutation.signal });
  return found !== null && (found.kind === 'completed' || found.record.value.phase === 'running');
};

/** Marks an error that occurred after the change had started, so the change may have been applied. */
const withUnknownOutcome = (error: AppError): AppError =>
  new AppError(error.code, {
    message: 'the change may have been applied, but the host could not confirm it',
    hint: advice`Send the request again with the same Idempotency-Key to get the result. ${step('show-control-plane')} shows the state of the cluster.`,
    cause: error,
    data: { ...error.data, outcome: 'unknown' },
  });

/**
 * Hashes a request to detect the reuse of a key. The hash is keyed (HMAC), because inputs contain passwords, and
 * someone who can read etcd must not be able to test guesses against it.
 */
const hashRequest = (deps: IdempotencyDeps, { entry, rawInput }: Mutation): string => {
  const clusterKey = deps.clusterKey();
  return createHmac('sha256', clusterKey === null ? '' : getRequestKey(clusterKey))
    .update(canonicalJson({ procedure: entry.action, input: withoutConfirmation(rawInput) ?? null }))
    .digest('hex');
};

const getRequestKey = memoizeByObject((key: Pick<ClusterKey, 'deriveKey'>) => key.deriveKey('idempotency-request'));

/** Waits until an attempt in this process finishes, or rejects when the signal aborts. */
const untilSettled = async (attempt: Promise<unknown>, signal: AbortSignal): Promise<void> => {
  let onAbort: () => void = () => undefined;
  const aborted = new Promise<never>((_, reject) => {
    onAbort = () => reject(toAppError(signal.reason));
    if (signal.aborted) onAbort();
    else signal.addEventListener('abort', onAbort, { once: true });
  });
  try {
    await Promise.race([
      attempt.then(
        () => undefined,
        () => undefined,
      ),
      aborted,
    ]);
  } finally {
    signal.removeEventListener('abort', onAbort);
  }
};

/**
 * Acquires the mutation record for this attempt, or returns the stored outcome. An attempt on another replica gets
 * `TAKEOVER_AFTER_MS` to finish, and is then assumed to be dead.
 */
const acquire = async (
  deps: IdempotencyDeps,
  { id, digest, mutation }: IdentifiedMutation,
): Promise<OwnedMutation | { readonly response: Outcome }> => {
  const { store, clock } = deps;
  const { signal, fence } = mutation;
  const newRecord: MutationRecord = {
    v: 1,
    phase: 'running',
    digest,
    tryId: randomHex(8),
    nonce: randomHex(NONCE_BYTES),
    replica: deps.replica,
    startedAtMs: clock.now(),
    entry: mutation.entry,
  };
  const first = await store.begin(id, newRecord, { signal, fence, isCharged: mutation.budgetAccount !== undefined });
  if (first.kind === 'started') return { id, digest, record: first.record, isRetry: false };
  let found: typeof first | null = first;
  for (let waitedMs = 0; ;) {
    if (found === null) return acquire(deps, { id, digest, mutation });
    if (found.kind === 'completed') return { response: decryptOutcome(deps, id, { record: found.record, digest }) };
    if (found.record.value.digest !== digest) throw mismatchError();
    if (found.record.value.phase === 'retry' || waitedMs >= TAKEOVER_AFTER_MS) {
      const next = { ...newRecord, nonce: found.record.value.nonce };
      const record = await store.takeOver(id, { record: found.record, next }, { signal, fence });
      if (record !== null) return { id, digest, record, isRetry: true };
      waitedMs = 0;
    }
    await clock.sleep(POLL_INTERVAL_MS, signal);
    waitedMs += POLL_INTERVAL_MS;
    const current = await store.find(id, { signal });
    found = current?.kind === 'started' ? null : current;
  }
};

type FinishedAttempt = { readonly mutation: Mutation; readonly owned: OwnedMutation; readonly ran: MutationResult };

/** Finishes a mutation by writing its audit entry and the state for retries in one transaction. */
const settle = async (deps: IdempotencyDeps, finished: FinishedAttempt): Promise<Outcome> => {
  const { owned, ran: result } = finished;
  const { outcome } = result;
  const finality = classifyOutcome(outcome);
  if (finality === 'nothing' && !owned.isRetry) {
    // A leftover record is cleaned up later, so the caller does not have to wait for an unresponsive etcd.
    const write = { totalMs: RECORD_SHORT_TIMEOUT_MS, charge: toCharge(deps, finished, 0) };
    await deps.store.discard(owned.id, owned.record, write).catch(() => undefined);
    return outcome;
  }
  try {
    return await writeOutcome(deps, finished);
  } catch (error) {
    // A success must not be reported before it is audited. If the mutation failed, its own error is more useful than
    // this one.
    if (outcome.ok && !result.removesSelf) throw error;
    deps.logger.warn(
      { action: finished.mutation.entry.action, requestId: finished.mutation.entry.requestId, err: error },
      'failed to write an audit log entry',
    );
    return outcome;
  }
};

/** Returns the write that charges the caller's budgets for an attempt, or nothing if the caller has no budgets. */
const toCharge = (deps: IdempotencyDeps, { mutation, owned, ran }: FinishedAttempt, responseBytes: number) => {
  const { budgetAccount: account } = mutation;
  if (account === undefined) return [];
  const amounts = measureChange(Buffer.byteLength(JSON.stringify(toAuditRecord(mutation, ran))), responseBytes);
  return [putCharge({ account, atMs: deps.clock.now(), ...amounts }, owned.record.lease)];
};

const writeOutcome = async (deps: IdempotencyDeps, finished: FinishedAttempt): Promise<Outcome> => {
  const { mutation, owned, ran: result } = finished;
  const { outcome } = result;
  const isUnlikelyToSucceed = result.removesSelf || (!outcome.ok && isStoreUnavailable(outcome.error));
  const totalMs = isUnlikelyToSucceed ? RECORD_SHORT_TIMEOUT_MS : RECORD_TIMEOUT_MS;
  const entry = toAuditRecord(mutation, result);
  for (let { record } = owned; ;) {
    const settlement = toSettlement(deps, { ...owned, record }, finished);
    const settled = deps.store.settle(owned.id, record, settlement);
    const responseBytes = settled.then.reduce((sum, op) => sum + (op.kind === 'put' ? op.value.length : 0), 0);
    const appended = await deps.appendAudit(
      entry,
      { ...settled, then: [...settled.then, ...toCharge(deps, finished, responseBytes)] },
      { totalMs, signal: AbortSignal.timeout(2 * totalMs) },
    );
    if (appended.ok) return outcome;
    // Another attempt assumed that this one was dead and took over, or the sweep recorded the outcome as unknown.
    const found = deps.store.parseReads(appended.reads);
    if (found?.kind === 'completed')
      return decryptOutcome(deps, owned.id, { record: found.record, digest: owned.digest });
    if (found === null) return writeAuditEntryOnly(deps, { entry, outcome, totalMs });
    record = found.record;
  }
};

/**
 * Writes only the audit entry, because the mutation record is gone. Either the sweep deleted it (for a mutation without
 * a key), or its lease expired.
 */
const writeAuditEntryOnly = async (
  deps: IdempotencyDeps,
  { entry, outcome, totalMs }: { entry: ReturnType<typeof toAuditRecord>; outcome: Outcome; totalMs: number },
): Promise<Outcome> => {
  await deps.appendAudit(
    entry,
    { compares: [], then: [], reads: [], holds: () => true },
    { totalMs, signal: AbortSignal.timeout(2 * totalMs) },
  );
  return outcome;
};

const toSettlement = (
  deps: IdempotencyDeps,
  { id, digest, record }: OwnedMutation,
  { mutation, ran: { outcome } }: FinishedAttempt,
): Parameters<IdempotencyStore['settle']>[2] => {
  if (digest === null) return { kind: 'deleted' };
  const response = toStoredResponse(deps, { id, digest, startedAtMs: record.value.startedAtMs, outcome });
  if (response === null) return { kind: 'retry' };
  const isCharged = mutation.budgetAccount !== undefined;
  return { kind: 'completed', record: isCharged ? { ...response, isCharged } : response };
};

/**
 * The fast path for a mutation that makes its change in one transaction. That transaction also writes the audit entry
 * and the stored response. It is atomic, so no `running` record is needed. Throws if etcd rejects the write.
 * @returns The outcome, or null if nothing was written (after an error, a stored response, a concurrent attempt or a
 *   conflict). The caller then runs the mutation again on the general path, which determines the cause.
 */
const runOneWrite = async (
  deps: IdempotencyDeps,
  request: IdentifiedMutation,
  run: MutationHandler,
): Promise<Outcome | null> => {
  const { id, digest, mutation } = request;
  const startedAtMs = deps.clock.now();
  const txns: Txn[] = [];
  // The nonce is not stored, because a retry finds either the response or no change at all.
  const seed = createSeed(deps, request, randomHex(NONCE_BYTES));
  const result = await run({
    idempotency: { seed, isRetry: false, deferTxn: (txn) => void txns.push(txn) },
  });
  deps.failpoint('mutation:ran');
  const { outcome } = result;
  const [change, ...others] = txns;
  if (!outcome.ok || change === undefined) return null;
  // The first write must be a put, because `commit` uses it to recognize the transaction after a lost response. A
  // deleted key could be the work of another writer.
  if (others.length > 0 || change.then[0]?.kind !== 'put')
    throw new AppError('INTERNAL', {
      message: `${mutation.entry.action} is declared as a single write, so it must be one transaction that starts with a put`,
    });
  const auditedChange = {
    compares: [...change.compares, ...(mutation.fence ? [mutation.fence] : [])],
    then: [...change.then, deps.toPendingAuditPut(toAuditRecord(mutation, result))],
  };
  const response = toStoredResponse(deps, { id, digest, startedAtMs, outcome });
  const isWritten = await deps.store.commitOneWrite(
    { id: digest === null ? null : id, change: auditedChange, response },
    { signal: mutation.signal },
  );
  if (!isWritten) return null;
  deps.onPendingAuditWritten();
  return outcome;
};
