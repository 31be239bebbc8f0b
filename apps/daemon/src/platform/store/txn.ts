/**
 * Commits etcd transactions, and is the only place that retries a write.
 *
 * During a leader election, etcd silently drops proposals, so a write must be sent again (`leader-monitor.ts` decides
 * when). Retrying is safe because every transaction compares a revision that it also changes: a create compares "does
 * not exist", and an update compares the last revision. At most one of the attempts that reach the Raft log is
 * therefore applied.
 *
 * If an attempt's comparison fails, the commit waits for the other attempts, because one of them may have been applied.
 * If a response is lost, the commit checks the key of the transaction's first write, called the witness. If that key
 * holds exactly the value that the transaction writes, the write succeeded. Most records contain a unique ID or a
 * timestamp, so another writer does not produce the same value by accident.
 */

import type { Consequence } from '@quorate/core/api/consequences';
import type { AuditEntry } from '@quorate/core/audit/entry';
import type { ProtectionChange } from '@quorate/core/consequences/protection-state';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { Compare, EtcdClient, KeyValue, Op, TxnResult } from '@quorate/etcd/api';
import { isEtcdFailure } from '@quorate/etcd/errors';
import type { GroupMember } from './group-member';
import { keys } from './keys';
import { getLeaderMonitor } from './leader-monitor';

/** The result of `commit`. If `ok` is false, a comparison failed and nothing was written. */
export type CommitResult =
  /** `gets` holds the results of the `get` operations. It is absent if there are none or the response was lost. */
  | { readonly ok: true; readonly revision: bigint; readonly gets?: TxnResult['gets'] }
  /** `reads` holds the requested keys, in order, as they were when the comparison failed. */
  | { readonly ok: false; readonly reads: readonly (KeyValue | null)[] };

export type CommitOptions = {
  readonly signal?: AbortSignal | undefined;
  /** How long to keep retrying before the write fails. The default is 3,500 ms. */
  readonly totalMs?: number;
};

/** The comparisons of a transaction, and the operations that run if all comparisons hold. */
export type Txn = { readonly compares: readonly Compare[]; readonly then: readonly Op[] };

/** Combines parts of a transaction. The first write of the result is that of the first part. */
export const joinTxns = (...parts: readonly Partial<Txn>[]): Txn => ({
  compares: parts.flatMap(({ compares = [] }) => compares),
  then: parts.flatMap(({ then = [] }) => then),
});

/** Accepts a transaction that will be committed later, atomically with other writes. */
export type DeferTxn = (txn: Txn) => void;

type TxnDeps = { readonly etcd: Pick<EtcdClient, 'txn' | 'status' | 'get'> };

/** The delay between a failed attempt and the next one. A leader change ends the delay early. */
const RETRY_DELAY_MS = 20;
/**
 * How long to wait for other pending attempts after a comparison failed. An applied attempt gets its response at about
 * the same time as the attempt that it caused to fail. An attempt that an election dropped never gets one.
 */
const PENDING_ATTEMPTS_WAIT_MS = 150;
const DEFAULT_TOTAL_MS = 3_500;
/**
 * The timeout of the read that checks for a quorum. A leader with a majority confirms a read within a few heartbeats
 * (100 ms each by default).
 */
const CONFIRM_MS = 1_000;
/** With the default timers, a leader without a majority has stepped down after this many unconfirmed reads. */
const MAX_CONFIRM_READS = 4;

/**
 * Applies `then` if all comparisons hold, and retries across leader elections.
 *
 * If the result is `{ ok: false }`, nothing was written, and the caller should decide again based on current data. The
 * keys in `reads` are returned with that result, which saves a round trip.
 * @throws AppError `NO_QUORUM` if the write was not confirmed within `totalMs` and the cluster has no leader, `TIMEOUT`
 *   if the cluster has a leader, or `ETCD_UNAVAILABLE` if the local member does not respond. In these errors,
 *   `data.outcome` is 'unknown' if the write may have been applied, and 'not-applied' otherwise. Other etcd errors are
 *   passed through.
 */
export const commit = async (
  deps: TxnDeps,
  { reads = [], ...txn }: Txn & { readonly reads?: readonly string[] },
  options: CommitOptions = {},
): Promise<CommitResult> => {
  const witness = txn.then[0];
  if (!witness || txn.compares.length === 0)
    throw new AppError('INTERNAL', { message: 'a transaction requires at least one comparison and one write' });
  const result = await commitUnwitnessed(deps, { ...txn, reads: [witness.key, ...reads] }, options);
  if (result.ok) return result;
  const [found = null, ...requestedReads] = result.reads;
  // Report the revision of the original write, not the revision of the retry that detected it.
  if (result.isOutcomeUnknown && isApplied(witness, found))
    return { ok: true, revision: found?.modRevision ?? result.revision };
  return { ok: false, reads: requestedReads };
};

/** `isOutcomeUnknown` is true if an attempt without a response may have caused the comparison to fail at `revision`. */
type UnwitnessedResult =
  | Extract<CommitResult, { ok: true }>
  | (Extract<CommitResult, { ok: false }> & { readonly isOutcomeUnknown: boolean; readonly revision: bigint });

/** Like `commit`, but without the witness check. The caller must determine whether a lost attempt was applied. */
export const commitUnwitnessed = async (
  deps: TxnDeps,
  { compares, then, reads }: Txn & { readonly reads: readonly string[] },
  options: CommitOptions = {},
): Promise<UnwitnessedResult> => {
  const txn = { compares, then, otherwise: reads.map((key): Op => ({ kind: 'get', key })) };
  let hasHitQuota = false;
  const send: Send<TxnResult> = (call) =>
    deps.etcd.txn(txn, call).catch(async (error: unknown) => {
      if (!isEtcdFailure(error, 'no-space') || compares.length === 0) throw error;
      // A full database may have applied the write. It has not if the comparisons still hold.
      const probe = await deps.etcd.txn({ ...txn, then: [] }, call).catch(() => Promise.reject(error));
      if (probe.succeeded) throw withOutcome(error, 'not-applied');
      hasHitQuota = true;
      return probe;
    });
  const { result, attempts } = await sendWithRetries(deps, send, options);
  const findApplied = () => attempts.responses.find(({ succeeded }) => succeeded);
  for (
    const dueAt = performance.now() + PENDING_ATTEMPTS_WAIT_MS;
    !findApplied() && attempts.pendingCount > 0 && performance.now() < dueAt;
  )
    await waitForUpdate(attempts, dueAt);
  const applied = findApplied();
  if (applied)
    return { ok: true, revision: applied.revision, ...(applied.gets.length === 0 ? {} : { gets: applied.gets }) };
  const isOutcomeUnknown = hasHitQuota || hasUnknownOutcome(attempts);
  return { ok: false, reads: result.gets, isOutcomeUnknown, revision: result.revision };
};

const withOutcome = (
  { code, message, hint, steps, cause, data }: AppError,
  outcome: 'not-applied' | 'unknown',
): AppError => new AppError(code, { message, hint, steps, cause, data: { ...data, outcome } });

/**
 * The result of `commitOrDefer`:
 * - `committed`: the transaction was applied.
 * - `conflict`: a comparison failed, and nothing was written.
 * - `deferred`: the transaction was passed to `deferTxn` and has not been sent. The code that commits it handles a
 *   conflict.
 */
export type WriteOutcome = 'committed' | 'conflict' | 'deferred';

/** The options of a write that can be deferred to a larger transaction. */
export type DeferrableCommitOptions = CommitOptions & { readonly deferTxn?: DeferTxn };

/** Commits the transaction, or defers it to `deferTxn` if that option is set. Throws the same errors as `commit`. */
export const commitOrDefer = async (
  deps: TxnDeps,
  txn: Txn,
  { deferTxn, ...write }: DeferrableCommitOptions,
): Promise<WriteOutcome> => {
  if (!deferTxn) return (await commit(deps, txn, write)).ok ? 'committed' : 'conflict';
  deferTxn(txn);
  return 'deferred';
};

/**
 * Grants a lease and returns its ID. If a response is lost, the grant is retried, and the unused lease expires by
 * itself. Throws the same errors as `commit`.
 */
export const grantLease = async (
  deps: { readonly etcd: Pick<EtcdClient, 'leaseGrant' | 'status' | 'get'> },
  ttlSeconds: number,
  options: CommitOptions = {},
): Promise<bigint> => {
  const send: Send<bigint> = (call) =>
    deps.etcd.leaseGrant(ttlSeconds, call).catch((error: unknown) => {
      // An unused lease is no change.
      throw isEtcdFailure(error, 'no-space') ? withOutcome(error, 'not-applied') : error;
    });
  return (await sendWithRetries(deps, send, options)).result;
};

type Send<T> = (call: { timeoutMs: number; signal?: AbortSignal }) => Promise<T>;

/** The combined state of all attempts of one write. */
type Attempts<T> = {
  /** The responses, in order of arrival. */
  readonly responses: T[];
  /** The first error that a retry would not fix. */
  fatalError: { readonly error: unknown } | null;
  lastFailure: AppError | null;
  /** The number of attempts that have neither succeeded nor failed yet. */
  pendingCount: number;
  /** True if an attempt failed in a way that leaves open whether it was applied. */
  hasLostAttempt: boolean;
  /** Called when an attempt settles or the leader changes. */
  wake: () => void;
};

/**
 * Sends a write until a response arrives. A new attempt starts when an attempt fails, when the leader changes, or after
 * a long wait. Earlier attempts are not canceled.
 */
const sendWithRetries = async <T>(
  deps: { readonly etcd: Pick<EtcdClient, 'status' | 'get'> },
  send: Send<T>,
  options: CommitOptions,
) => {
  const { signal } = options;
  const deadline = performance.now() + (options.totalMs ?? DEFAULT_TOTAL_MS);
  const attempts: Attempts<T> = {
    responses: [],
    fatalError: null,
    lastFailure: null,
    pendingCount: 0,
    hasLostAttempt: false,
    wake: () => undefined,
  };
  const monitor = getLeaderMonitor(deps.etcd);
  for (;;) {
    signal?.throwIfAborted();
    const sentAt = performance.now();
    const remainingMs = Math.max(RETRY_DELAY_MS, deadline - sentAt);
    const timeoutMs = remainingMs + CONFIRM_MS;
    let dueAt = sentAt + Math.min(monitor.resendTimeoutMs(), remainingMs);
    trackAttempt(attempts, send(signal ? { timeoutMs, signal } : { timeoutMs }), {
      signal,
      onResponse: () => monitor.recordLatency(performance.now() - sentAt),
      onFailure: () => {
        dueAt = Math.min(dueAt, sentAt + RETRY_DELAY_MS);
      },
    });
    const unsubscribe = monitor.onNewLeader(() => {
      dueAt = sentAt;
      attempts.wake();
    });
    do await waitForUpdate(attempts, dueAt);
    while (!isSettled(attempts) && performance.now() < dueAt);
    unsubscribe();
    const isOutOfTime = !isSettled(attempts) && performance.now() + RETRY_DELAY_MS >= deadline;
    // A response that arrives during the diagnosis still counts. The diagnosis uses a linearizable read, which waits
    // for all earlier commits.
    const timeoutError = isOutOfTime
      ? await diagnoseTimeout(deps, { cause: attempts.lastFailure, mayBeApplied: hasUnknownOutcome(attempts), signal })
      : null;
    const [result] = attempts.responses;
    if (result !== undefined) return { result, attempts };
    if (timeoutError !== null) throw timeoutError;
    if (attempts.fatalError === null) continue;
    // The rejection of one attempt shows nothing about the others.
    const { error } = attempts.fatalError;
    const isMisleading = isAppError(error) && error.data.outcome === 'not-applied' && hasUnknownOutcome(attempts);
    throw isMisleading ? withOutcome(error, 'unknown') : error;
  }
};

const isSettled = (attempts: Attempts<unknown>): boolean =>
  attempts.responses.length > 0 || attempts.fatalError !== null;

/** Returns whether an attempt may have been applied without a response that says so. */
const hasUnknownOutcome = (attempts: Attempts<unknown>): boolean =>
  attempts.hasLostAttempt || attempts.pendingCount > 0;

/** `onFailure` is called only for errors that a retry may fix. */
type AttemptCallbacks = {
  readonly signal: AbortSignal | undefined;
  readonly onResponse: () => void;
  readonly onFailure: () => void;
};

/** Records the outcome of `attempt` in `attempts`, and wakes the waiting retry loop. */
const trackAttempt = <T>(
  attempts: Attempts<T>,
  attempt: Promise<T>,
  { signal, onResponse, onFailure }: AttemptCallbacks,
): void => {
  attempts.pendingCount += 1;
  attempt.then(
    (response) => {
      attempts.pendingCount -= 1;
      attempts.responses.push(response);
      onResponse();
      attempts.wake();
    },
    (error: unknown) => {
      attempts.pendingCount -= 1;
      attempts.hasLostAttempt ||= !isAppError(error) || error.data.outcome !== 'not-applied';
      if (signal?.aborted || !isRetryable(error)) attempts.fatalError ??= { error };
      else {
        attempts.lastFailure = error;
        onFailure();
      }
      attempts.wake();
    },
  );
};

/** Resolves when `attempts.wake` is called, or at the latest at `dueAt` (a `performance.now()` time). */
const waitForUpdate = (attempts: Attempts<unknown>, dueAt: number): Promise<void> =>
  new Promise((resolve) => {
    // Round to whole milliseconds, because Node.js keeps a separate timer list for each duration.
    const timer = setTimeout(resolve, Math.max(1, Math.ceil(dueAt - performance.now())));
    attempts.wake = () => {
      clearTimeout(timer);
      resolve();
    };
  });

const isRetryable = (error: unknown): error is AppError =>
  isAppError(error, 'TIMEOUT') ||
  isAppError(error, 'ETCD_UNAVAILABLE') ||
  isAppError(error, 'NO_LEADER') ||
  isAppError(error, 'NO_QUORUM');

/** Returns whether `found` is the state in which the operation `witness` leaves its key. */
export const isApplied = (witness: Op, found: KeyValue | null): boolean => {
  if (witness.kind === 'delete') return found === null;
  if (witness.kind === 'get' || found === null) return false;
  return (
    found.value.length === witness.value.length && found.value.every((byte, index) => byte === witness.value[index])
  );
};

type UnansweredWrite = {
  readonly cause: AppError | null;
  readonly mayBeApplied: boolean;
  readonly signal: AbortSignal | undefined;
};

/**
 * Determines why a write got no response, and returns the matching error.
 *
 * The local member reports its status even without a quorum. However, a leader that has lost its majority is still
 * reported as the leader, by itself and by its followers, until an election timeout has passed. The reported leader is
 * therefore trusted only if the cluster confirms a read, or if there is still a leader several seconds later. In those
 * cases the cluster is only slow. `NO_QUORUM` is returned only if etcd has no leader.
 */
const diagnoseTimeout = async (
  deps: { readonly etcd: Pick<EtcdClient, 'status' | 'get'> },
  write: UnansweredWrite,
): Promise<AppError> => {
  const { cause, mayBeApplied } = write;
  const data = { outcome: mayBeApplied ? 'unknown' : 'not-applied' };
  for (let tries = 0; tries < MAX_CONFIRM_READS && !write.signal?.aborted; tries += 1) {
    const status = await deps.etcd.status({ timeoutMs: 500 }).catch(() => null);
    if (status === null)
      return new AppError('ETCD_UNAVAILABLE', { message: "this replica's etcd did not respond in time", cause, data });
    if (status.leaderId === 0n) {
      const message = 'this host cannot accept writes: too few voters are reachable';
      return new AppError('NO_QUORUM', { message, hint: mayBeApplied ? HINT_UNKNOWN : HINT_NOT_APPLIED, cause, data });
    }
    if (await confirmsReads(deps, write.signal)) break;
  }
  const message = `the cluster has a leader but did not confirm the write in time; the write ${mayBeApplied ? 'may have been' : 'was not'} applied`;
  return new AppError('TIMEOUT', { message, cause, data });
};

const HINT_UNKNOWN =
  'Start the hosts that are down. Quorum was lost during the write, so it may or may not have been applied. When quorum is restored, check the result and retry if needed.';
const HINT_NOT_APPLIED =
  'Start the hosts that are down. Nothing was written. Retry when a majority of voters is available.';

const confirmsReads = (
  deps: { readonly etcd: Pick<EtcdClient, 'get'> },
  signal: AbortSignal | undefined,
): Promise<boolean> =>
  deps.etcd.get(keys.ca, { timeoutMs: CONFIRM_MS, ...(signal ? { signal } : {}) }).then(
    () => true,
    () => false,
  );

/**
 * Stores the result of a write in the write's own transaction, for the later attempts of the same mutation. `id` must be
 * derived from the mutation's seed, and a result must be JSON without secrets.
 */
export type Receipts = {
  /** Returns the result that any attempt has stored, or undefined. Throws the errors of an etcd read. */
  readonly find: (id: string, signal: AbortSignal) => Promise<unknown>;
  /** Returns the comparison that the transaction must contain, so that only one attempt writes. */
  readonly absent: (id: string) => Compare;
  readonly put: (id: string, result: object) => Op;
};

/** The idempotency state of a mutation. See `platform/idempotency/DESIGN.md`. */
export type Idempotency = {
  /**
   * Returns 32 bytes that are the same for every retry with the same idempotency key, on any replica. Without a key,
   * the bytes are random. Mutations derive the IDs and secrets of new resources from them.
   */
  readonly seed: (label: string) => Buffer;
  /** True if an earlier attempt with the same key, on any replica, may already have made the change. */
  readonly isRetry: boolean;
  /** Absent if the mutation has no key, or commits its response together with its change. */
  readonly receipts?: Receipts | undefined;
  /**
   * For a mutation that declares `isOneWrite`: accepts its transaction, which is then committed with the audit entry.
   * If this field is absent, the mutation commits the transaction itself.
   */
  readonly deferTxn?: DeferTxn;
  /** For a mutation that declares `isGroupCommit`: the records that its service must commit with the change. */
  readonly groupMember?: GroupMember;
};

/**
 * Lets a mutation add details to its audit entry. Secrets are redacted by field name and format, so records can be
 * passed unmodified.
 */
export type AuditNotes = {
  /** Sets the target of the change and the record before and after it. Omitted fields keep their earlier values. */
  readonly change: (part: {
    readonly target?: string;
    readonly subject?: AuditEntry['subject'];
    readonly before?: unknown;
    readonly after?: unknown;
  }) => void;
  /**
   * Declares that the change removes this replica from the cluster. The call then succeeds even if this replica cannot
   * write the audit entry, and another replica writes the entry.
   */
  readonly removesSelf: () => void;
};

/** What a change does that the caller may not expect. The losses of protection are derived from `change`. */
export type Effects = {
  readonly change?: ProtectionChange | undefined;
  readonly consequences?: readonly Consequence[] | undefined;
  /** Sentences that describe the change in a dry run. They need no consent. */
  readonly notes?: readonly string[] | undefined;
};
/** Services call this through `requireConsent` in `platform/consent/consent.ts`. */
export type Consent = (effects: Effects, signal: AbortSignal) => Promise<Txn>;

/** The fields of `Actor` that most services need. */
type NamedCaller = { readonly name: string; readonly manifestSet?: string | undefined };

/** What a service receives for each mutation: the caller, the idempotency state and the request's signal. */
export type MutationContext<Caller = NamedCaller> = {
  readonly actor: Caller;
  readonly idempotency: Idempotency;
  /** Absent for a request of Quorate itself. */
  readonly consent?: Consent | undefined;
  readonly signal: AbortSignal;
};
/** The mutation context for a service that adds details to the audit entry itself. */
export type AuditedMutationContext<Caller = NamedCaller> = MutationContext<Caller> & {
  readonly audit: Pick<AuditNotes, 'change'>;
};
