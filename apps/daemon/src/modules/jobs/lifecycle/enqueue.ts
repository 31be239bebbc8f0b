/**
 * Writes new jobs to etcd. Concurrent calls are batched into one transaction, and jobs with the same settings share one
 * etcd value, called a page. The same transaction claims the jobs if the local worker or an external worker with
 * credit can start them immediately, and also stores pending outcomes. See ../DESIGN.md.
 */
import { isAppError } from '@quorate/core/errors/app-error';
import type { Compare, Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { createBatcher } from '../store/batcher';
import { createBudget, type TxnBudget } from '../store/outcome-store';
import { joinWrites } from '../store/records';
import { absent, type JobRef, type JobsEtcd } from '../store/worker-store';
import { type QueueWrite, WRITE_OPS_MAX, type WriteChannel } from '../store/write-channel';
import type { ClassIds } from './class-ids';
import type { JobMetricsSink } from './job-metrics';
import type { OutcomeBatch } from './outcome-writer';
import {
  createCostEstimator,
  createDraftBuilder,
  isReady,
  type NewJob,
  type PageDraft,
  putDraft,
  putUnclaimed,
  toJobRefs,
  type WriteCost,
} from './page-drafts';

/**
 * The conditions under which another feature creates jobs, and its operations for the same transaction. The writer
 * cannot know their size or effects, so the call gets a transaction of its own.
 */
export type Guard = {
  readonly compares: readonly Compare[];
  readonly ops: (ids: readonly string[]) => readonly Op[];
};
/**
 * Keys that are created with the jobs and must not exist yet. `ops` puts exactly these keys, with small values. Such
 * calls share transactions. `conditions` must also hold, and the caller must be able to retry without them.
 */
export type KeyGuard = Pick<Guard, 'ops'> & {
  readonly absentKeys: readonly string[];
  readonly conditions?: readonly Compare[] | undefined;
};

/**
 * A claim that is written in the same transaction as its jobs. Exactly one of the three callbacks is called afterward.
 */
export type ImmediateClaim = {
  readonly write: Partial<QueueWrite>;
  /** Called when the claim was committed. */
  readonly onCommitted: (revision: bigint, values: ReadonlyMap<string, Uint8Array>) => void;
  /** Called when the claim was not written and never will be. */
  readonly onRejected: () => void;
  /** Called when it is unknown whether the claim was committed. */
  readonly onUnknown: (error: unknown) => void;
};
/** Offers new jobs to a worker. Returns null if the worker cannot start them now, so they must be queued. */
export type ProposeClaim = (
  desired: readonly (NewJob & { readonly count: number })[],
  jobs: () => readonly JobRef[],
) => ImmediateClaim | null;
/** An external worker with credit. It is offered only the jobs of the classes that it accepts. */
export type ExternalClaimer = { readonly accepts: (queueId: string) => boolean; readonly propose: ProposeClaim };
/** The local worker's interface to the writer. */
export type LocalWorker = {
  readonly propose: ProposeClaim;
  /** Takes as many pending outcomes as fit in the budget. Returns null if there are none. */
  readonly outcomes: (budget: TxnBudget) => OutcomeBatch | null;
};

type Joined = { readonly ok: true; readonly revision: bigint };
export type Enqueuer = {
  /**
   * Writes jobs in one transaction and returns their IDs in order, or null if the guard's conditions fail. The jobs
   * and the guard must need at most `ENQUEUE_OPS_MAX` operations. Throws on etcd errors.
   */
  readonly enqueue: (jobs: readonly NewJob[], guard?: Guard | KeyGuard) => Promise<readonly string[] | null>;
  /** Offers new jobs to an external worker, until the returned function is called. */
  readonly offerTo: (claimer: ExternalClaimer) => () => void;
  /**
   * Adds a write of outcomes to the next transaction, if jobs are being enqueued. Resolves to null if the caller must
   * send the write itself. A copy may then have been applied, so the write must compare a key that it changes.
   */
  readonly join: (write: QueueWrite) => Promise<Joined | null>;
};
/**
 * The job writer. `setWorker` sets the current local worker, and `wake` signals that the worker has pending outcomes.
 */
export type Writer = Enqueuer & { readonly setWorker: (worker: LocalWorker | null) => void; readonly wake: () => void };

/** The operations and compares that are reserved for an immediate claim. */
const SPARE_OPS = 9;
/** The maximum number of operations for new jobs and their keys in one transaction. */
export const ENQUEUE_OPS_MAX = WRITE_OPS_MAX - SPARE_OPS;

type EnqueueCall = Guard &
  KeyGuard & {
    readonly jobs: readonly NewJob[];
    readonly cost: WriteCost;
    /** The job IDs, which are assigned when the call is added to a batch. */
    ids: readonly string[];
    readonly resolve: (ids: readonly string[] | null) => void;
    readonly reject: (error: unknown) => void;
  };
type DraftClaim = { readonly claim: ImmediateClaim; readonly drafts: readonly PageDraft[] };
type Batch = {
  readonly calls: readonly EnqueueCall[];
  readonly drafts: readonly PageDraft[];
  /** At most one claim for each worker, because the transaction's revision identifies a worker's claim. */
  readonly claims: readonly DraftClaim[];
  readonly outcomes: OutcomeBatch | null;
};

type WriterDeps = {
  readonly etcd: Pick<JobsEtcd, 'txn'>;
  /**
   * Calls with a `Guard` use the separate channels, so that they never wait for the jobs of users.
   */
  readonly channels: { readonly shared: readonly WriteChannel[]; readonly separate: readonly WriteChannel[] };
  readonly clock: Pick<Clock, 'now' | 'monotonic'>;
  readonly signal: AbortSignal;
  readonly random: () => number;
  readonly metrics: Pick<JobMetricsSink, 'enqueued'>;
  readonly confirmClasses: ClassIds['confirm'];
};

const NO_KEYS: KeyGuard = { absentKeys: [], ops: () => [] };
/**
 * While a transaction with several callers is in flight, new calls wait for it for up to `ms`, or until they have
 * `jobs` jobs. One transaction costs about as much as five calls.
 */
const BATCHING = { ms: 10, jobs: 64 };
/** Outcomes wait this long for a transaction to join, if a call has arrived within this time. */
const JOIN_WAIT_MS = 5;

export const createWriter = (deps: WriterDeps): Writer => {
  const { draftCalls, commitBatch } = createCommitter(deps);
  let worker: LocalWorker | null = null;
  const externalWorkers = new Set<ExternalClaimer>();
  const joiners = createJoiners(deps.clock);
  let preferCalls = false;
  const shared: EnqueueCall[] = [];
  const separate: EnqueueCall[] = [];
  /** The in-flight batches that have several callers, each with the timer that ends the wait for it. */
  const multiCallBatches = new Map<Batch, NodeJS.Timeout>();
  const shouldWaitForBatch = (): boolean =>
    multiCallBatches.size > 0 &&
    shared.length > 0 &&
    shared.reduce((sum, { jobs }) => sum + jobs.length, 0) < BATCHING.jobs;

  const toBatch = (calls: readonly EnqueueCall[], outcomes: OutcomeBatch | null, maxClaims: number): Batch | null => {
    if (calls.length === 0 && outcomes === null) return null;
    const drafts = draftCalls(calls);
    return { calls, drafts, outcomes, claims: findImmediateClaims(drafts, { worker, externalWorkers, maxClaims }) };
  };

  const nextShared = (): Batch | null => {
    if (shouldWaitForBatch()) return null;
    const [first] = shared;
    const budget = createBudget(ENQUEUE_OPS_MAX);
    // Outcomes go first. If they leave no space for the first call, the next transaction is reserved for calls, so that
    // neither side starves.
    const outcomes = preferCalls && first !== undefined ? null : (worker?.outcomes(budget) ?? null);
    preferCalls = outcomes !== null && first !== undefined && !fits(first, budget);
    const remaining = outcomes === null ? createBudget(ENQUEUE_OPS_MAX) : budget;
    const calls = preferCalls ? [] : takeCalls(shared, remaining);
    // Two writes of outcomes could put the same key, so a transaction has only one.
    const joined = outcomes ?? (calls.length === 0 ? null : joiners.take(remaining));
    return toBatch(calls, joined, 1 + Math.floor(Math.max(0, remaining.ops) / SPARE_OPS));
  };

  const send = async (channel: WriteChannel, batch: Batch): Promise<void> => {
    const endBatchWait = (): void => {
      clearTimeout(multiCallBatches.get(batch));
      if (multiCallBatches.delete(batch)) sharedBatcher.wake();
    };
    if (batch.calls.length > 1) multiCallBatches.set(batch, setTimeout(endBatchWait, BATCHING.ms));
    try {
      await commitBatch(channel, batch);
    } catch (error) {
      for (const { reject } of batch.calls) reject(error);
    }
    endBatchWait();
  };

  const sharedBatcher = createBatcher(deps.channels.shared, { next: nextShared, send });
  const separateBatcher = createBatcher(deps.channels.separate, {
    next: () => toBatch(separate.splice(0, 1), null, 1),
    send,
  });
  return {
    enqueue: (jobs, guard = NO_KEYS) =>
      new Promise((resolve, reject) => {
        const absentKeys = 'absentKeys' in guard ? guard.absentKeys : [];
        const compares =
          'compares' in guard ? guard.compares : [...absentKeys.map(absent), ...(guard.conditions ?? [])];
        const cost = estimateCost(jobs, 'compares' in guard ? 0 : compares.length);
        const call = { jobs, cost, absentKeys, compares, ops: guard.ops, ids: [], resolve, reject };
        const isShared = 'absentKeys' in guard;
        if (isShared) joiners.recordCall();
        (isShared ? shared : separate).push(call);
        (isShared ? sharedBatcher : separateBatcher).wake();
      }),
    offerTo: (claimer) => {
      externalWorkers.add(claimer);
      return () => void externalWorkers.delete(claimer);
    },
    join: joiners.add,
    wake: sharedBatcher.wake,
    setWorker: (current) => {
      worker = current;
    },
  };
};

const estimateCost = (jobs: readonly NewJob[], keyCount: number): WriteCost => {
  const addCost = createCostEstimator();
  let cost: WriteCost = { ops: 0, bytes: 0 };
  for (const job of jobs) cost = addCost(job);
  return { ops: cost.ops + keyCount, bytes: cost.bytes };
};

const fits = ({ cost }: EnqueueCall, budget: TxnBudget): boolean =>
  cost.ops <= budget.ops && cost.bytes <= budget.bytes;

/**
 * Removes and returns as many waiting calls as fit in the budget, but at least one. A transaction cannot create a key
 * twice, so a call that repeats a key keeps waiting.
 */
const takeCalls = (waiting: EnqueueCall[], budget: TxnBudget): readonly EnqueueCall[] => {
  const calls: EnqueueCall[] = [];
  const skipped: EnqueueCall[] = [];
  const usedKeys = new Set<string>();
  for (const call of waiting) {
    if (calls.length > 0 && !fits(call, budget)) break;
    if (call.absentKeys.some((key) => usedKeys.has(key))) {
      skipped.push(call);
      continue;
    }
    for (const key of call.absentKeys) usedKeys.add(key);
    budget.ops -= call.cost.ops;
    budget.bytes -= call.cost.bytes;
    calls.push(call);
  }
  waiting.splice(0, calls.length + skipped.length, ...skipped);
  return calls;
};

type Claimers = {
  readonly worker: LocalWorker | null;
  readonly externalWorkers: Set<ExternalClaimer>;
  readonly maxClaims: number;
};

/** Offers the ready drafts to the workers. An external worker that takes jobs is asked last the next time. */
const findImmediateClaims = (drafts: readonly PageDraft[], { worker, externalWorkers, maxClaims }: Claimers) => {
  const claims: DraftClaim[] = [];
  let unclaimed = drafts.filter(({ record }) => isReady(record));
  const local = worker === null ? [] : [{ accepts: () => true, propose: worker.propose }];
  for (const claimer of [...externalWorkers, ...local]) {
    if (unclaimed.length === 0 || claims.length === maxClaims) break;
    const offered = unclaimed.filter(({ queueId }) => claimer.accepts(queueId));
    const claim = offered.length === 0 ? null : claimer.propose(offered, () => offered.flatMap(toJobRefs));
    if (claim === null) continue;
    claims.push({ claim, drafts: offered });
    unclaimed = unclaimed.filter((draft) => !offered.includes(draft));
    if (externalWorkers.delete(claimer)) externalWorkers.add(claimer);
  }
  return claims;
};

/** Keeps the writes that wait to join a transaction. See `Enqueuer.join`. */
const createJoiners = (clock: Pick<Clock, 'monotonic'>) => {
  const waiting = new Map<QueueWrite, (joined: Joined | null) => void>();
  let lastCallAtMs = Number.NEGATIVE_INFINITY;
  return {
    recordCall: (): void => {
      lastCallAtMs = clock.monotonic();
    },
    add: async (write: QueueWrite): Promise<Joined | null> => {
      if (clock.monotonic() - lastCallAtMs > JOIN_WAIT_MS) return null;
      return new Promise((resolve) => {
        waiting.set(write, resolve);
        setTimeout(() => waiting.delete(write) && resolve(null), JOIN_WAIT_MS);
      });
    },
    /** Takes the oldest write if it fits in the budget, and subtracts its operations. */
    take: (budget: TxnBudget): OutcomeBatch | null => {
      const [first] = waiting;
      if (first === undefined) return null;
      const [write, resolve] = first;
      waiting.delete(write);
      const classes = new Set(write.counts.map(({ queueId }) => queueId));
      const ops = Math.max(write.compares.length, write.ops.length + classes.size);
      const bytes = write.ops.reduce((sum, op) => sum + op.key.length + (op.kind === 'put' ? op.value.length : 0), 0);
      if (ops > budget.ops || bytes > budget.bytes) {
        resolve(null);
        return null;
      }
      budget.ops -= ops;
      return {
        prepare: async () => write,
        onWritten: (revision) => resolve({ ok: true, revision }),
        writeSeparately: () => resolve(null),
      };
    },
  };
};

const createCommitter = (deps: WriterDeps) => {
  const { signal, metrics } = deps;
  const addToDrafts = createDraftBuilder(deps);

  /** Distributes the jobs of these calls over pages, and assigns the job IDs. */
  const draftCalls = (calls: readonly EnqueueCall[]): readonly PageDraft[] => {
    const drafts: PageDraft[] = [];
    for (const call of calls) call.ids = call.jobs.map((job) => addToDrafts(drafts, job));
    return drafts;
  };

  /**
   * Commits a batch and resolves its calls. After a rejection, the calls whose guards hold are written again on the
   * same channel, without the claim, the outcomes or any newer call, so that other callers cannot make them fail
   * forever.
   */
  const commitBatch = async (channel: WriteChannel, first: Batch): Promise<void> => {
    let batch = first;
    const prepare = (epoch: bigint) => deps.confirmClasses(batch.drafts, epoch);
    while (!(await writeBatch(batch, (write) => channel.write(write, { signal, retryUntilKnown: false, prepare })))) {
      const rejected = new Set(await findRejectedCalls(deps, batch));
      for (const { resolve } of rejected) resolve(null);
      const calls = batch.calls.filter((call) => !rejected.has(call));
      if (calls.length === 0) return;
      const drafts = rejected.size === 0 ? batch.drafts : draftCalls(calls);
      batch = { calls, drafts, claims: [], outcomes: null };
    }
    for (const { count } of batch.drafts) metrics.enqueued(count);
    for (const { resolve, ids } of batch.calls) resolve(ids);
  };

  return { draftCalls, commitBatch };
};

/** Returns the calls of a rejected batch whose guards failed. A failed claim or outcome rejects no call. */
const findRejectedCalls = async ({ etcd, signal }: WriterDeps, batch: Batch): Promise<readonly EnqueueCall[]> => {
  const guarded = batch.calls.filter(({ compares }) => compares.length > 0);
  const hasOnlyCalls = batch.claims.length === 0 && batch.outcomes === null;
  if (hasOnlyCalls && guarded.length === 1) return guarded;
  const reads = guarded.flatMap(({ absentKeys }) => absentKeys.map((key): Op => ({ kind: 'get', key })));
  const gets = reads.length === 0 ? [] : (await etcd.txn({ compares: [], then: reads }, { signal })).gets;
  const existing = new Set(gets.flatMap((kv) => kv?.key ?? []));
  const rejected = guarded.filter(({ absentKeys }) => absentKeys.some((key) => existing.has(key)));
  if (!hasOnlyCalls || rejected.length > 0) return rejected;
  const conditional = guarded.filter(({ compares, absentKeys }) => compares.length > absentKeys.length);
  // If the key has disappeared again, the failed guard is unknown. Callers with keys retry a limited number of times.
  return conditional.length > 0 ? conditional : guarded;
};

/** Returns true if the outcomes release a unique key that a call creates. etcd rejects both in one transaction. */
const releasesKeyOf = (calls: readonly EnqueueCall[], outcomes: Partial<QueueWrite>): boolean => {
  const written = new Set(outcomes.ops?.map(({ key }) => key));
  return written.size > 0 && calls.some(({ absentKeys }) => absentKeys.some((key) => written.has(key)));
};

/** Sends a batch once, and reports the result to its claims and its outcomes. Returns false if nothing was written. */
const writeBatch = async (
  { calls, drafts, claims, outcomes }: Batch,
  write: (write: QueueWrite) => ReturnType<WriteChannel['write']>,
): Promise<boolean> => {
  let isSent = false;
  try {
    const claimed = new Set(claims.flatMap((part) => part.drafts));
    const puts = [...claimed].map(putDraft);
    const counts = [...claimed].map(({ queueId, count }) => ({ queueId, phase: 'running' as const, by: count }));
    const unclaimed = drafts.filter((draft) => !claimed.has(draft)).map(putUnclaimed);
    const jobs = [...unclaimed, { ops: puts, counts }, ...claims.map(({ claim }) => claim.write)];
    const backlog = drafts.map(({ queueId, backlogBytes: by }) => ({ queueId, phase: 'backlogBytes' as const, by }));
    const guards = calls.map(({ compares, ops, ids }) => ({ compares, ops: ops(ids) }));
    const outcomesWrite = outcomes === null ? {} : await outcomes.prepare();
    isSent = !releasesKeyOf(calls, outcomesWrite);
    const result = isSent ? await write(joinWrites([...jobs, { counts: backlog }, ...guards, outcomesWrite])) : null;
    if (result?.ok) {
      outcomes?.onWritten(result.revision);
      const values = new Map(puts.map(({ key, value }) => [key, value]));
      for (const { claim } of claims) claim.onCommitted(result.revision, values);
      return true;
    }
  } catch (error) {
    outcomes?.writeSeparately();
    for (const { claim } of claims) {
      if (!isSent || isNotApplied(error)) claim.onRejected();
      else claim.onUnknown(error);
    }
    throw error;
  }
  outcomes?.writeSeparately();
  for (const { claim } of claims) claim.onRejected();
  return false;
};

/** Returns true if the error guarantees that no copy of the transaction was applied. */
const isNotApplied = (error: unknown): boolean =>
  (isAppError(error, 'NO_SPACE') && error.data.outcome !== 'unknown') ||
  ((isAppError(error, 'TIMEOUT') || isAppError(error, 'ETCD_UNAVAILABLE') || isAppError(error, 'NO_QUORUM')) &&
    error.data.outcome === 'not-applied');
