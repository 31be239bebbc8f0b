/**
 * The only place that repeats a write.
 *
 * While a leader is being elected etcd drops proposals without a word, so a write must be sent again, quickly. That is safe here because
 * every transaction compares a revision that it changes itself (a create compares "does not exist", a change compares the last revision):
 * of all copies that reach the log exactly one applies. A copy that finds its comparison false waits for what the others say: one of them may be
 * the one that was applied. Where an answer is lost for good, it reads back the key it wanted to write; when that key holds exactly what this
 * transaction puts there, the write succeeded.
 *
 * Most records carry an id or a time that no other writer has, so "exactly what this transaction puts there" is not true by accident.
 */
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { Compare, EtcdClient, KeyValue, Op, TxnResult } from '../etcd/api';
import { systemClock } from '../kit/clock';
import { keys } from './keys';

export type CommitResult =
  /** `gets`: what its own reads found; absent when it has none, or its answer was lost. */
  | { readonly ok: true; readonly revision: bigint; readonly gets?: TxnResult['gets'] }
  /** `reads`: what the keys that were asked for held when the comparison failed, in order. */
  | { readonly ok: false; readonly reads: readonly (KeyValue | null)[] };

export type CommitOptions = {
  readonly signal?: AbortSignal | undefined;
  /** How long to go on sending before the write is refused. */
  readonly totalMs?: number;
  /** How long to wait for the first copy before a second is sent; longer where many large transactions are under way at once. */
  readonly firstMs?: number;
};

/** What one transaction compares and writes. */
export type Txn = { readonly compares: readonly Compare[]; readonly then: readonly Op[] };

/** Takes a transaction, to be committed with others, later and all at once. */
export type Together = (txn: Txn) => void;

type TxnDeps = { readonly etcd: Pick<EtcdClient, 'txn' | 'status' | 'get'> };

/**
 * A commit takes about 1 ms, an election with default timers 1.3 s. A copy that was sent into an election is lost, and how long we wait for
 * it is time without writes: so the next one follows soon, and the others more slowly, to be gentle with a cluster that is only slow.
 * Where commits take longer at the moment, on a busy disk or behind many others, a copy would only add to them: see `Pace`.
 */
const FIRST_WAIT_MS = 40;
const WAIT_GROWTH = 1.2;
/** Copies that are still listened for, the newest one included. */
const COPIES_AT_ONCE = 3;
/** Between two copies at least; an answer that was waited for in vain was a pause of its own. */
const PAUSE_MS = 20;
const TOTAL_MS = 3_500;
/** A leader with a majority confirms a read within a few heartbeats (100 ms each by default); nobody waits longer to be told why. */
const CONFIRM_MS = 1_000;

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
  if (!witness || txn.compares.length === 0) throw new AppError('INTERNAL', { message: 'a transaction needs a comparison and a write' });
  const otherwise: Op[] = [witness.key, ...reads].map((key) => ({ kind: 'get', key }));
  const { result, copies } = await repeat(deps, (call) => deps.etcd.txn({ ...txn, otherwise }, call), options);
  if (result.succeeded) return { ok: true, revision: result.revision, ...(result.gets.length === 0 ? {} : { gets: result.gets }) };
  const answers = await Promise.allSettled(copies);
  for (const answer of answers) if (answer.status === 'fulfilled' && answer.value.succeeded) return { ok: true, revision: answer.value.revision };
  const found = result.gets[0] ?? null;
  // The revision of the write itself, not of the answer that told of it.
  if (answers.some(isLost) && isApplied(witness, found)) return { ok: true, revision: found?.modRevision ?? result.revision };
  return { ok: false, reads: result.gets.slice(1) };
};

/** Whether nobody knows what became of this copy. */
const isLost = (answer: PromiseSettledResult<unknown>): boolean =>
  answer.status === 'rejected' && !(answer.reason instanceof AppError && answer.reason.data.outcome === 'not-applied');

/**
 * Commits now, or leaves it to `together`. False: a comparison does not hold, nothing was written. What is left to others is taken to hold: whoever
 * commits it finds out.
 */
export const commitOrJoin = async (deps: TxnDeps, txn: Txn, { together, ...write }: CommitOptions & { readonly together?: Together }): Promise<boolean> => {
  if (!together) return (await commit(deps, txn, write)).ok;
  together(txn);
  return true;
};

/** A new lease. A grant whose answer was lost is granted again; the lease nobody knows of ends by itself. Throws as `commit` does. */
export const grantLease = async (
  deps: { readonly etcd: Pick<EtcdClient, 'leaseGrant' | 'status' | 'get'> },
  ttlSeconds: number,
  options: CommitOptions = {},
): Promise<bigint> => (await repeat(deps, (call) => deps.etcd.leaseGrant(ttlSeconds, call), options)).result;

/** How long writes through one client take at the moment. */
type Pace = { usualMs: number; answeredAt: number };
const paces = new WeakMap<object, Pace>();
/** A copy is late when it takes so many times as long as usual. */
const LATE = 4;
/** However slow it is: an election may be the reason. */
const LONGEST_FIRST_WAIT_MS = 600;
/** The part that one more answer has in what is usual. */
const NEWEST_PART = 0.2;

const paceOf = (etcd: object): Pace => {
  const pace = paces.get(etcd) ?? { usualMs: 0, answeredAt: 0 };
  paces.set(etcd, pace);
  return pace;
};

const usualWait = (pace: Pace): number => Math.min(LATE * pace.usualMs, LONGEST_FIRST_WAIT_MS);

const answered = (pace: Pace, sentAt: number): void => {
  pace.answeredAt = performance.now();
  pace.usualMs += NEWEST_PART * (pace.answeredAt - sentAt - pace.usualMs);
};

/** Nothing was heard in time. Others were answered meanwhile: then it is slow, and no election keeps all of them waiting. */
const unanswered = (pace: Pace, sentAt: number): void => {
  if (pace.answeredAt > sentAt) pace.usualMs = Math.max(pace.usualMs, performance.now() - sentAt);
};

type Send<T> = (call: { timeoutMs: number; signal?: AbortSignal }) => Promise<T>;

/** What the copies of one write have brought so far. */
type Heard<T> = {
  /** The first answer, or the first refusal that a further copy would not change. */
  end: { readonly result: T } | { readonly refusal: unknown } | null;
  lastFailure: AppError | null;
  /** Copies that nothing was heard of. */
  open: number;
  mayBeApplied: boolean;
  wake: () => void;
};

/**
 * Sends until an answer comes, and returns it with all copies that were sent: quickly at first, since a proposal that an election dropped never answers. Earlier copies stay under way for a while:
 * a cluster that is only slow answers the first of them.
 */
const repeat = async <T>(
  deps: { readonly etcd: Pick<EtcdClient, 'status' | 'get'> },
  send: Send<T>,
  options: CommitOptions,
): Promise<{ result: T; copies: readonly Promise<T>[] }> => {
  const deadline = performance.now() + (options.totalMs ?? TOTAL_MS);
  const signal = options.signal ? { signal: options.signal } : {};
  const heard: Heard<T> = { end: null, lastFailure: null, open: 0, mayBeApplied: false, wake: () => undefined };
  const copies: Promise<T>[] = [];
  const pace = paceOf(deps.etcd);
  let waitMs = options.firstMs ?? FIRST_WAIT_MS;
  for (;;) {
    options.signal?.throwIfAborted();
    const sentAt = performance.now();
    waitMs = Math.min(Math.max(waitMs, usualWait(pace)), Math.max(PAUSE_MS, deadline - sentAt));
    const copy = send({ timeoutMs: waitMs * COPIES_AT_ONCE, ...signal });
    copies.push(copy);
    copy.then(
      () => answered(pace, sentAt),
      (error: unknown) => isAppError(error, 'TIMEOUT') && unanswered(pace, sentAt),
    );
    const hasFailed = await untilHeard(heard, listen(heard, copy, options.signal), waitMs);
    if (heard.end === null && hasFailed) await systemClock.sleep(PAUSE_MS - (performance.now() - sentAt), options.signal ?? new AbortController().signal);
    if (heard.end !== null) {
      if ('refusal' in heard.end) throw heard.end.refusal;
      return { result: heard.end.result, copies };
    }
    const mayBeApplied = heard.mayBeApplied || heard.open > 0;
    if (performance.now() + PAUSE_MS >= deadline) throw await explainSilence(deps, { cause: heard.lastFailure, mayBeApplied, signal: options.signal });
    if (!hasFailed || isAppError(heard.lastFailure, 'TIMEOUT')) waitMs *= WAIT_GROWTH;
  }
};

/** Notes what becomes of a copy. Resolves to true when it failed and another may do better. */
const listen = <T>(heard: Heard<T>, copy: Promise<T>, signal: AbortSignal | undefined): Promise<boolean> => {
  heard.open += 1;
  return copy.then(
    (result) => {
      heard.end ??= { result };
      heard.wake();
      return false;
    },
    (error: unknown) => {
      heard.open -= 1;
      if (signal?.aborted || !isRepeatable(error)) {
        heard.end ??= { refusal: error };
        heard.wake();
        return false;
      }
      heard.lastFailure = error;
      heard.mayBeApplied ||= error.data.outcome !== 'not-applied';
      return true;
    },
  );
};

/** Until any copy brings the end, the newest one fails (true), or it is time for another. */
const untilHeard = <T>(heard: Heard<T>, newest: Promise<boolean>, waitMs: number): Promise<boolean> =>
  new Promise((resolve) => {
    const timer = setTimeout(() => resolve(false), waitMs);
    const stop = (hasFailed: boolean) => {
      clearTimeout(timer);
      resolve(hasFailed);
    };
    heard.wake = () => stop(false);
    void newest.then(stop);
  });

const isRepeatable = (error: unknown): error is AppError =>
  isAppError(error, 'TIMEOUT') || isAppError(error, 'ETCD_UNAVAILABLE') || isAppError(error, 'NO_LEADER') || isAppError(error, 'NO_QUORUM');

const isApplied = (witness: Op, found: KeyValue | null): boolean => {
  if (witness.kind === 'delete') return found === null;
  if (witness.kind === 'get' || found === null) return false;
  return found.value.length === witness.value.length && found.value.every((byte, at) => byte === witness.value[at]);
};

type Silence = { readonly cause: AppError | null; readonly mayBeApplied: boolean; readonly signal: AbortSignal | undefined };

/**
 * Why nothing came back. The local member answers without quorum too; but a leader that lost the others calls itself leader, and its followers
 * call it so, until an election time-out has passed. So its word counts only when the cluster confirms a read.
 */
const explainSilence = async (deps: { readonly etcd: Pick<EtcdClient, 'status' | 'get'> }, silence: Silence): Promise<AppError> => {
  const { cause, mayBeApplied } = silence;
  const data = { outcome: mayBeApplied ? 'unknown' : 'not-applied' };
  const status = await deps.etcd.status({ timeoutMs: 500 }).catch(() => null);
  if (status === null) return new AppError('ETCD_UNAVAILABLE', { message: "this replica's etcd does not answer", cause, data });
  const isConfirmed = status.leaderId !== 0n && (await confirmsReads(deps, silence.signal));
  if (isConfirmed) {
    const message = `the cluster has a leader but did not confirm the write in time; it ${mayBeApplied ? 'may have been' : 'was not'} written`;
    return new AppError('TIMEOUT', { message, cause, data });
  }
  const message = 'nothing can be written: too few voters are reachable';
  return new AppError('NO_QUORUM', { message, hint: mayBeApplied ? HINT_UNKNOWN : HINT_NOT_APPLIED, cause, data });
};

const HINT_UNKNOWN =
  'Start the replicas that are down. Quorum was lost while the write was on its way: whether it took place shows when quorum is back; it may be repeated then.';
const HINT_NOT_APPLIED = 'Start the replicas that are down. Nothing was written; repeat it when a majority of voters is back.';

const confirmsReads = (deps: { readonly etcd: Pick<EtcdClient, 'get'> }, signal: AbortSignal | undefined): Promise<boolean> =>
  deps.etcd.get(keys.ca, { timeoutMs: CONFIRM_MS, ...(signal ? { signal } : {}) }).then(
    () => true,
    () => false,
  );

/** What makes a mutation happen once: see `api/trpc/procedures.ts`. */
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
export type Change<Who = { readonly name: string }> = { readonly actor: Who; readonly once: Once; readonly signal: AbortSignal };
/** Of a service that tells the audit log itself. */
export type AuditedChange<Who = { readonly name: string }> = Change<Who> & { readonly audit: Pick<AuditNotes, 'change'> };
