/**
 * Writes new jobs to etcd. Concurrent calls are batched into one transaction, and jobs with the same settings share one
 * etcd value, called a page. The same transaction claims the jobs if the local worker or a waiting external worker
 * can start them immediately, and also stores the local worker's pending outcomes. See ../DESIGN.md.
 */
import { isAppError } from '@quorate/core/errors/app-error';
import { FAILOVER_QUEUE } from '@quorate/core/jobs/built-in-kinds';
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
 * calls share transactions.
 */
export type KeyGuard = Pick<Guard, 'ops'> & { readonly absentKeys: readonly string[] };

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
/** The local worker's interface to the writer. */
export type LocalWorker = {
  readonly propose: ProposeClaim;
  /** Takes as many pending outcomes as fit in the budget. Returns null if there are none. */
  readonly outcomes: (budget: TxnBudget) => OutcomeBatch | null;
};

export type Enqueuer = {
  /**
   * Writes jobs in one transaction and returns their IDs in order, or null if the guard's conditions fail. The jobs
   * and the guard must need at most `ENQUEUE_OPS_MAX` operations. Throws on etcd errors.
   */
  readonly enqueue: (jobs: readonly NewJob[], guard?: Guard | KeyGuard) => Promise<readonly string[] | null>;
  /** Offers new jobs to a waiting request of an external worker, until the returned function is called. */
  readonly offerTo: (propose: ProposeClaim) => () => void;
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
type Batch = {
  readonly calls: readonly EnqueueCall[];
  readonly drafts: readonly PageDraft[];
  readonly immediateClaim: ImmediateClaim | null;
  readonly outcomes: OutcomeBatch | null;
};

type WriterDeps = {
  readonly etcd: Pick<JobsEtcd, 'txn'>;
  /**
   * Failover jobs and calls with a `Guard` use the separate channels, so that they never wait for the jobs of users.
   */
  readonly channels: { readonly shared: readonly WriteChannel[]; readonly separate: readonly WriteChannel[] };
  readonly clock: Pick<Clock, 'now'>;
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

export const createWriter = (deps: WriterDeps): Writer => {
  const { draftCalls, commitBatch } = createCommitter(deps);
  let worker: LocalWorker | null = null;
  const externalWorkers = new Set<ProposeClaim>();
  let preferCalls = false;
  const shared: EnqueueCall[] = [];
  const separate: EnqueueCall[] = [];
  /** The in-flight batches that have several callers, each with the timer that ends the wait for it. */
  const multiCallBatches = new Map<Batch, NodeJS.Timeout>();
  const shouldWaitForBatch = (): boolean =>
    multiCallBatches.size > 0 &&
    shared.length > 0 &&
    shared.reduce((sum, { jobs }) => sum + jobs.length, 0) < BATCHING.jobs;

  const toBatch = (calls: readonly EnqueueCall[], outcomes: OutcomeBatch | null): Batch | null => {
    if (calls.length === 0 && outcomes === null) return null;
    const drafts = draftCalls(calls);
    const canStart = drafts.length > 0 && drafts.every(({ record }) => isReady(record));
    const immediateClaim = canStart ? findImmediateClaim(drafts, [worker?.propose, ...externalWorkers]) : null;
    return { calls, drafts, outcomes, immediateClaim };
  };

  const nextShared = (): Batch | null => {
    if (shouldWaitForBatch()) return null;
    const [first] = shared;
    const budget = createBudget(ENQUEUE_OPS_MAX);
    // Outcomes go first. If they leave no space for the first call, the next transaction is reserved for calls, so that
    // neither side starves.
    const outcomes = preferCalls && first !== undefined ? null : (worker?.outcomes(budget) ?? null);
    preferCalls = outcomes !== null && first !== undefined && !fits(first, budget);
    const calls = preferCalls ? [] : takeCalls(shared, outcomes === null ? createBudget(ENQUEUE_OPS_MAX) : budget);
    return toBatch(calls, outcomes);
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
    next: () => toBatch(separate.splice(0, 1), null),
    send,
  });
  return {
    enqueue: (jobs, guard = NO_KEYS) =>
      new Promise((resolve, reject) => {
        const absentKeys = 'absentKeys' in guard ? guard.absentKeys : [];
        const compares = 'compares' in guard ? guard.compares : absentKeys.map(absent);
        const cost = estimateCost(jobs, absentKeys.length);
        const call = { jobs, cost, absentKeys, compares, ops: guard.ops, ids: [], resolve, reject };
        const isFailover = jobs[0]?.record.queue === FAILOVER_QUEUE;
        const isShared = !isFailover && 'absentKeys' in guard;
        if (isFailover) separate.unshift(call);
        else (isShared ? shared : separate).push(call);
        (isShared ? sharedBatcher : separateBatcher).wake();
      }),
    offerTo: (propose) => {
      externalWorkers.add(propose);
      return () => void externalWorkers.delete(propose);
    },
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

/** Returns the claim of the first worker that takes all jobs of these drafts. */
const findImmediateClaim = (
  drafts: readonly PageDraft[],
  workers: readonly (ProposeClaim | undefined)[],
): ImmediateClaim | null => {
  for (const propose of workers) {
    const claim = propose?.(drafts, () => drafts.flatMap(toJobRefs));
    if (claim) return claim;
  }
  return null;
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
      batch = { calls, drafts, immediateClaim: null, outcomes: null };
    }
    for (const { count } of batch.drafts) metrics.enqueued(count);
    for (const { resolve, ids } of batch.calls) resolve(ids);
  };

  return { draftCalls, commitBatch };
};

/** Returns the calls of a rejected batch whose guards failed. A failed claim or outcome rejects no call. */
const findRejectedCalls = async ({ etcd, signal }: WriterDeps, batch: Batch): Promise<readonly EnqueueCall[]> => {
  const guarded = batch.calls.filter(({ compares }) => compares.length > 0);
  const hasOnlyCalls = batch.immediateClaim === null && batch.outcomes === null;
  if (hasOnlyCalls && guarded.length === 1) return guarded;
  const reads = guarded.flatMap(({ absentKeys }) => absentKeys.map((key): Op => ({ kind: 'get', key })));
  const gets = reads.length === 0 ? [] : (await etcd.txn({ compares: [], then: reads }, { signal })).gets;
  const existing = new Set(gets.flatMap((kv) => kv?.key ?? []));
  const rejected = guarded.filter(({ absentKeys }) => absentKeys.some((key) => existing.has(key)));
  // If the key has disappeared again, the failed guard is unknown. Callers with keys retry a limited number of times.
  return hasOnlyCalls && rejected.length === 0 ? guarded : rejected;
};

/** Returns true if the outcomes release a unique key that a call creates. etcd rejects both in one transaction. */
const releasesKeyOf = (calls: readonly EnqueueCall[], outcomes: Partial<QueueWrite>): boolean => {
  const written = new Set(outcomes.ops?.map(({ key }) => key));
  return written.size > 0 && calls.some(({ absentKeys }) => absentKeys.some((key) => written.has(key)));
};

/** Sends a batch once, and reports the result to its claim and its outcomes. Returns false if nothing was written. */
const writeBatch = async (
  { calls, drafts, immediateClaim, outcomes }: Batch,
  write: (write: QueueWrite) => ReturnType<WriteChannel['write']>,
): Promise<boolean> => {
  let isSent = false;
  try {
    const puts = immediateClaim === null ? [] : drafts.map(putDraft);
    const counts = drafts.map(({ queueId, count }) => ({ queueId, phase: 'running' as const, by: count }));
    const jobs = immediateClaim === null ? drafts.map(putUnclaimed) : [{ ops: puts, counts }, immediateClaim.write];
    const backlog = drafts.map(({ queueId, backlogBytes: by }) => ({ queueId, phase: 'backlogBytes' as const, by }));
    const guards = calls.map(({ compares, ops, ids }) => ({ compares, ops: ops(ids) }));
    const outcomesWrite = outcomes === null ? {} : await outcomes.prepare();
    isSent = !releasesKeyOf(calls, outcomesWrite);
    const result = isSent ? await write(joinWrites([...jobs, { counts: backlog }, ...guards, outcomesWrite])) : null;
    if (result?.ok) {
      outcomes?.onWritten(result.revision);
      immediateClaim?.onCommitted(result.revision, new Map(puts.map(({ key, value }) => [key, value])));
      return true;
    }
  } catch (error) {
    outcomes?.writeSeparately();
    if (!isSent || isNotApplied(error)) immediateClaim?.onRejected();
    else immediateClaim?.onUnknown(error);
    throw error;
  }
  outcomes?.writeSeparately();
  immediateClaim?.onRejected();
  return false;
};

/** Returns true if the error guarantees that no copy of the transaction was applied. */
const isNotApplied = (error: unknown): boolean =>
  isAppError(error, 'NO_SPACE') ||
  ((isAppError(error, 'TIMEOUT') || isAppError(error, 'ETCD_UNAVAILABLE') || isAppError(error, 'NO_QUORUM')) &&
    error.data.outcome === 'not-applied');
