/**
 * The only place that repeats a write.
 *
 * While a leader is being elected etcd drops proposals without a word, so a write must be sent again (`lookout.ts` says when). That is safe here because
 * every transaction compares a revision that it changes itself (a create compares "does not exist", a change compares the last revision):
 * of all copies that reach the log exactly one applies. A copy that finds its comparison false waits for what the others say: one of them may be
 * the one that was applied. Where an answer is lost for good, it reads back the key it wanted to write; when that key holds exactly what this
 * transaction puts there, the write succeeded.
 *
 * Most records carry an id or a time that no other writer has, so "exactly what this transaction puts there" is not true by accident.
 */
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { Compare, EtcdClient, KeyValue, Op, TxnResult } from '@quorate/etcd/api';
import { keys } from './keys';
import { lookoutOf } from './lookout';

export type CommitResult =
  /** `gets`: what its own reads found; absent when it has none, or its answer was lost. */
  | { readonly ok: true; readonly revision: bigint; readonly gets?: TxnResult['gets'] }
  /** `reads`: what the keys that were asked for held when the comparison failed, in order. */
  | { readonly ok: false; readonly reads: readonly (KeyValue | null)[] };

export type CommitOptions = {
  readonly signal?: AbortSignal | undefined;
  /** How long to go on sending before the write is refused. */
  readonly totalMs?: number;
};

/** What one transaction compares and writes. */
export type Txn = { readonly compares: readonly Compare[]; readonly then: readonly Op[] };

/** Takes a transaction, to be committed with others, later and all at once. */
export type Together = (txn: Txn) => void;

type TxnDeps = { readonly etcd: Pick<EtcdClient, 'txn' | 'status' | 'get'> };

/** Between a copy that failed and the next, unless another member leads before that. */
const PAUSE_MS = 20;
/** A copy that was applied is answered with the one that it made fail, or nearly; one that an election dropped never is. */
const OTHER_COPIES_MS = 150;
const TOTAL_MS = 3_500;
/** A leader with a majority confirms a read within a few heartbeats (100 ms each by default); nobody waits longer to be told why. */
const CONFIRM_MS = 1_000;
/** With the default timers, a leader without a majority has stepped down after this many unconfirmed reads. */
const CONFIRM_TRIES = 4;

/**
 * Commits `then` when all compares hold. `{ ok: false }`: a comparison does not hold, nothing was written: read again and decide anew.
 * `reads` are keys that come back in that case, so that the decision needs no further call.
 * Throws NO_QUORUM when nothing was confirmed for `totalMs` and the cluster has no quorum, TIMEOUT when it has one but did not answer, else what
 * etcd refused with. `data.outcome` of the first two says whether the write may have taken place ('unknown') or did not ('not-applied').
 */
export const commit = async (
  deps: TxnDeps,
  { reads = [], ...txn }: Txn & { readonly reads?: readonly string[] },
  options: CommitOptions = {},
): Promise<CommitResult> => {
  const witness = txn.then[0];
  if (!witness || txn.compares.length === 0)
    throw new AppError('INTERNAL', { message: 'a transaction requires at least one comparison and one write' });
  const sent = await commitUnwitnessed(deps, { ...txn, reads: [witness.key, ...reads] }, options);
  if (sent.ok) return sent;
  const [found = null, ...asked] = sent.reads;
  // The revision of the write itself, not of the answer that told of it.
  if (sent.isUnsure && isApplied(witness, found)) return { ok: true, revision: found?.modRevision ?? sent.revision };
  return { ok: false, reads: asked };
};

/** `isUnsure`: a copy of which nothing was heard may be why the comparison failed, at `revision`. */
type Unwitnessed =
  | Extract<CommitResult, { ok: true }>
  | (Extract<CommitResult, { ok: false }> & { readonly isUnsure: boolean; readonly revision: bigint });

/** As `commit`, for whoever finds out by itself what became of a copy whose answer was lost. */
export const commitUnwitnessed = async (
  deps: TxnDeps,
  { compares, then, reads }: Txn & { readonly reads: readonly string[] },
  options: CommitOptions = {},
): Promise<Unwitnessed> => {
  const txn = { compares, then, otherwise: reads.map((key): Op => ({ kind: 'get', key })) };
  const { result, heard } = await repeat(deps, (call) => deps.etcd.txn(txn, call), options);
  const applied = () => heard.answers.find(({ succeeded }) => succeeded);
  for (const dueAt = performance.now() + OTHER_COPIES_MS; !applied() && heard.open > 0 && performance.now() < dueAt; )
    await untilNews(heard, dueAt);
  const own = applied();
  if (own) return { ok: true, revision: own.revision, ...(own.gets.length === 0 ? {} : { gets: own.gets }) };
  return { ok: false, reads: result.gets, isUnsure: isUnsure(heard), revision: result.revision };
};

/**
 * - `committed`: the transaction was applied.
 * - `conflict`: a comparison failed, and nothing was written.
 * - `deferred`: the transaction was passed to `together` and has not been sent. The code that commits it handles a conflict.
 */
export type WriteOutcome = 'committed' | 'conflict' | 'deferred';

export type JoinableCommitOptions = CommitOptions & { readonly together?: Together };

/** Commits the transaction, or passes it to `together` if that is given. Throws the errors of `commit`. */
export const commitOrJoin = async (
  deps: TxnDeps,
  txn: Txn,
  { together, ...write }: JoinableCommitOptions,
): Promise<WriteOutcome> => {
  if (!together) return (await commit(deps, txn, write)).ok ? 'committed' : 'conflict';
  together(txn);
  return 'deferred';
};

/** A new lease. A grant whose answer was lost is granted again; the lease nobody knows of ends by itself. Throws as `commit` does. */
export const grantLease = async (
  deps: { readonly etcd: Pick<EtcdClient, 'leaseGrant' | 'status' | 'get'> },
  ttlSeconds: number,
  options: CommitOptions = {},
): Promise<bigint> => (await repeat(deps, (call) => deps.etcd.leaseGrant(ttlSeconds, call), options)).result;

type Send<T> = (call: { timeoutMs: number; signal?: AbortSignal }) => Promise<T>;

/** What the copies of one write have brought so far. */
type Heard<T> = {
  /** In the order in which they came. */
  readonly answers: T[];
  /** The first refusal that a further copy would not change. */
  refusal: { readonly error: unknown } | null;
  lastFailure: AppError | null;
  /** Copies that nothing was heard of. */
  open: number;
  /** One failed, and nobody knows what became of it. */
  isOneLost: boolean;
  /** Called when there is news of a copy. */
  wake: () => void;
};

/** Sends until an answer comes: again when a copy failed, when another member leads, and after a long silence. Earlier copies stay under way. */
const repeat = async <T>(
  deps: { readonly etcd: Pick<EtcdClient, 'status' | 'get'> },
  send: Send<T>,
  options: CommitOptions,
) => {
  const { signal } = options;
  const deadline = performance.now() + (options.totalMs ?? TOTAL_MS);
  const heard: Heard<T> = {
    answers: [],
    refusal: null,
    lastFailure: null,
    open: 0,
    isOneLost: false,
    wake: () => undefined,
  };
  const lookout = lookoutOf(deps.etcd);
  for (;;) {
    signal?.throwIfAborted();
    const sentAt = performance.now();
    const leftMs = Math.max(PAUSE_MS, deadline - sentAt);
    const timeoutMs = leftMs + CONFIRM_MS;
    let dueAt = sentAt + Math.min(lookout.patienceMs(), leftMs);
    listen(heard, send(signal ? { timeoutMs, signal } : { timeoutMs }), {
      signal,
      onAnswer: () => lookout.answered(performance.now() - sentAt),
      onFailure: () => {
        dueAt = Math.min(dueAt, sentAt + PAUSE_MS);
      },
    });
    const stopLooking = lookout.onNewLeader(() => {
      dueAt = sentAt;
      heard.wake();
    });
    do await untilNews(heard, dueAt);
    while (!isOver(heard) && performance.now() < dueAt);
    stopLooking();
    const isGivenUp = !isOver(heard) && performance.now() + PAUSE_MS >= deadline;
    // An answer that comes meanwhile counts: a confirmed read has waited for all that was committed before it.
    const silence = isGivenUp
      ? await explainSilence(deps, { cause: heard.lastFailure, mayBeApplied: isUnsure(heard), signal })
      : null;
    const [result] = heard.answers;
    if (result !== undefined) return { result, heard };
    if (silence !== null) throw silence;
    if (heard.refusal !== null) throw heard.refusal.error;
  }
};

const isOver = (heard: Heard<unknown>): boolean => heard.answers.length > 0 || heard.refusal !== null;

/** Whether a copy may have been applied of which no answer says so. */
const isUnsure = (heard: Heard<unknown>): boolean => heard.isOneLost || heard.open > 0;

/** `onFailure`: it failed, and another may do better. */
type Listener = {
  readonly signal: AbortSignal | undefined;
  readonly onAnswer: () => void;
  readonly onFailure: () => void;
};

/** Notes what becomes of a copy. */
const listen = <T>(heard: Heard<T>, copy: Promise<T>, { signal, onAnswer, onFailure }: Listener): void => {
  heard.open += 1;
  copy.then(
    (answer) => {
      heard.open -= 1;
      heard.answers.push(answer);
      onAnswer();
      heard.wake();
    },
    (error: unknown) => {
      heard.open -= 1;
      heard.isOneLost ||= !isAppError(error) || error.data.outcome !== 'not-applied';
      if (signal?.aborted || !isRepeatable(error)) heard.refusal ??= { error };
      else {
        heard.lastFailure = error;
        onFailure();
      }
      heard.wake();
    },
  );
};

/** At `dueAt`, by `performance.now()`, at the latest. */
const untilNews = (heard: Heard<unknown>, dueAt: number): Promise<void> =>
  new Promise((resolve) => {
    // Whole milliseconds: Node keeps a list for each length of time.
    const timer = setTimeout(resolve, Math.max(1, Math.ceil(dueAt - performance.now())));
    heard.wake = () => {
      clearTimeout(timer);
      resolve();
    };
  });

const isRepeatable = (error: unknown): error is AppError =>
  isAppError(error, 'TIMEOUT') ||
  isAppError(error, 'ETCD_UNAVAILABLE') ||
  isAppError(error, 'NO_LEADER') ||
  isAppError(error, 'NO_QUORUM');

/** Whether a key is as this operation leaves it. */
export const isApplied = (witness: Op, found: KeyValue | null): boolean => {
  if (witness.kind === 'delete') return found === null;
  if (witness.kind === 'get' || found === null) return false;
  return found.value.length === witness.value.length && found.value.every((byte, at) => byte === witness.value[at]);
};

type Silence = {
  readonly cause: AppError | null;
  readonly mayBeApplied: boolean;
  readonly signal: AbortSignal | undefined;
};

/**
 * Why nothing came back. The local member answers without quorum too; but a leader that lost the others calls itself leader, and its followers
 * call it so, until an election time-out has passed. So its word counts only when the cluster confirms a read, or when it still has a
 * leader some seconds later: then the cluster is slow. NO_QUORUM is reported only when etcd has no leader.
 */
const explainSilence = async (
  deps: { readonly etcd: Pick<EtcdClient, 'status' | 'get'> },
  silence: Silence,
): Promise<AppError> => {
  const { cause, mayBeApplied } = silence;
  const data = { outcome: mayBeApplied ? 'unknown' : 'not-applied' };
  for (let tries = 0; tries < CONFIRM_TRIES && !silence.signal?.aborted; tries += 1) {
    const status = await deps.etcd.status({ timeoutMs: 500 }).catch(() => null);
    if (status === null)
      return new AppError('ETCD_UNAVAILABLE', { message: "this replica's etcd did not respond in time", cause, data });
    if (status.leaderId === 0n) {
      const message = 'the cluster cannot accept writes: too few voters are reachable';
      return new AppError('NO_QUORUM', { message, hint: mayBeApplied ? HINT_UNKNOWN : HINT_NOT_APPLIED, cause, data });
    }
    if (await confirmsReads(deps, silence.signal)) break;
  }
  const message = `the cluster has a leader but did not confirm the write in time; the write ${mayBeApplied ? 'may have been' : 'was not'} applied`;
  return new AppError('TIMEOUT', { message, cause, data });
};

const HINT_UNKNOWN =
  'Start the replicas that are down. Quorum was lost during the write, so it may or may not have been applied. When quorum is restored, check the result and retry if needed.';
const HINT_NOT_APPLIED =
  'Start the replicas that are down. Nothing was written. Retry when a majority of voters is available.';

const confirmsReads = (
  deps: { readonly etcd: Pick<EtcdClient, 'get'> },
  signal: AbortSignal | undefined,
): Promise<boolean> =>
  deps.etcd.get(keys.ca, { timeoutMs: CONFIRM_MS, ...(signal ? { signal } : {}) }).then(
    () => true,
    () => false,
  );

/** What makes a mutation happen once: see `platform/rpc/procedures.ts`. */
export type Once = {
  /** 32 bytes that are the same whenever the same key is repeated, on any replica; random without a key. Ids and secrets of what is made derive from it. */
  readonly seed: (label: string) => Buffer;
  /** True when an earlier try of the same key may have done it already, here or elsewhere. */
  readonly isRepeat: boolean;
  /** Of a mutation that declares `isOneWrite`: takes its one write, to be committed with the audit entry; without it, it commits by itself. */
  readonly together?: Together;
};

/** What a mutation tells the audit log beyond its input. Secrets are left out by name and form, so a record may be given as it is. */
export type AuditNotes = {
  /** What it was done to, and the record before and after. A later call adds to an earlier one. */
  readonly change: (part: { readonly target?: string; readonly before?: unknown; readonly after?: unknown }) => void;
  /** The change ends this replica's part in the cluster: its answer stands although the entry must be written by others. */
  readonly endsStore: () => void;
};

/** What everybody who changes something is given: in whose name, and what makes the change happen once and be told of. */
export type Change<Who = { readonly name: string }> = {
  readonly actor: Who;
  readonly once: Once;
  readonly signal: AbortSignal;
};
/** Of a service that tells the audit log itself. */
export type AuditedChange<Who = { readonly name: string }> = Change<Who> & {
  readonly audit: Pick<AuditNotes, 'change'>;
};
