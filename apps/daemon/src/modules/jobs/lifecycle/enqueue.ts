/**
 * Writes new jobs to etcd. Concurrent calls are batched into one transaction, and jobs with the same settings share one
 * etcd value, called a page. The same transaction claims the jobs if the local worker or a waiting external worker
 * can start them immediately, and also stores the local worker's pending outcomes. See ../DESIGN.md.
 */
import { isAppError } from '@quorate/core/errors/app-error';
import { FAILOVER_QUEUE } from '@quorate/core/jobs/built-in-kinds';
import { createPageNameGenerator, idInPage } from '@quorate/core/jobs/job-id';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { MAX_JOBS_PER_PAGE } from '@quorate/core/jobs/slots';
import type { Compare, Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { createBatcher } from '../store/batcher';
import { LANE_OPS_MAX, type Lane, type LaneWrite } from '../store/lane';
import { createBudget, type TxnBudget } from '../store/outcome-store';
import { encodePage, fitsPage, getStorageKey, isSameHead, PAGE_CHARS, textInPage } from '../store/pages';
import { encodeJson, joinWrites, putOpen, putReady, putWaiting } from '../store/records';
import type { JobRef } from '../store/worker-store';
import type { JobMetricsSink } from './job-metrics';
import type { OutcomeBatch } from './outcome-writer';

/** A validated job that has no ID yet. */
export type NewJob = { readonly queueId: string; readonly priority: number; readonly record: JobRecord };
/** The conditions under which jobs are created, and extra operations for the same transaction. */
export type Guard = {
  readonly compares: readonly Compare[];
  readonly ops: (ids: readonly string[]) => readonly Op[];
};

/**
 * A claim that is written in the same transaction as its jobs. Exactly one of the three callbacks is called afterward.
 */
export type ImmediateClaim = {
  readonly write: Partial<LaneWrite>;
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
   * must need at most `ENQUEUE_OPS_MAX` operations. Throws on etcd errors.
   */
  readonly enqueue: (jobs: readonly NewJob[], guard?: Guard | null) => Promise<readonly string[] | null>;
  /** Offers new jobs to a waiting request of an external worker, until the returned function is called. */
  readonly offerTo: (propose: ProposeClaim) => () => void;
};
/**
 * The job writer. `setWorker` sets the current local worker, and `wake` signals that the worker has pending outcomes.
 */
export type Writer = Enqueuer & { readonly setWorker: (worker: LocalWorker | null) => void; readonly wake: () => void };

/** The operations reserved for a guard and for an immediate claim. */
const SPARE_OPS = 9;
/** The maximum number of operations for new jobs in one transaction, as counted by `createOpsEstimator`. */
export const ENQUEUE_OPS_MAX = LANE_OPS_MAX - SPARE_OPS;
/** The operations reserved for additional pages when the jobs of one call overflow the first page. */
const MORE_PAGES_OPS = 10;

const isReady = ({ runAtMs, awaits }: JobRecord): boolean => runAtMs === undefined && awaits === undefined;
const canSharePage = (candidate: NewJob, other: NewJob): boolean =>
  candidate.queueId === other.queueId &&
  candidate.priority === other.priority &&
  isSameHead(candidate.record, other.record);
/**
 * Returns the operations for a job outside a page: its record, plus its due key, dependency edges or open entry.
 * Counter updates are not included.
 */
const opsForOwnRecord = (record: JobRecord): number => 1 + Math.max(1, record.awaits?.length ?? 0);

/**
 * Creates an estimator for the maximum number of etcd operations that a set of jobs needs. `add` adds a job to the set
 * and returns the new estimate. Every replica computes the same estimate for the same jobs.
 */
export const createOpsEstimator = (): { readonly add: (job: NewJob) => number } => {
  const queues = new Set<string>();
  const heads: NewJob[] = [];
  let ops = 0;
  return {
    add: (job) => {
      queues.add(job.queueId);
      if (!fitsPage(job.record)) ops += opsForOwnRecord(job.record);
      else if (!heads.some((head) => canSharePage(head, job))) ops += heads.push(job) === 1 ? 2 + MORE_PAGES_OPS : 2;
      return ops + queues.size;
    },
  };
};

type EnqueueCall = {
  readonly jobs: readonly NewJob[];
  /** The serialized form of each job within a page. */
  readonly texts: readonly string[];
  readonly bytes: number;
  readonly guard: Guard | null;
  /** The job IDs, which are assigned when the call is added to a batch. */
  ids: readonly string[];
  readonly resolve: (ids: readonly string[] | null) => void;
  readonly reject: (error: unknown) => void;
};
/** A page that is being assembled. If `texts` is null, the draft is a single job with its own record. */
type PageDraft = NewJob & { readonly page: string; readonly texts: string[] | null; count: number; chars: number };
type Batch = {
  readonly calls: readonly EnqueueCall[];
  readonly drafts: readonly PageDraft[];
  readonly immediateClaim: ImmediateClaim | null;
  readonly outcomes: OutcomeBatch | null;
};

type WriterDeps = {
  /** A call with a guard is written alone on separate lanes, so that a failed condition cannot fail other calls. */
  readonly lanes: { readonly shared: readonly Lane[]; readonly guarded: readonly Lane[] };
  readonly clock: Pick<Clock, 'now'>;
  readonly signal: AbortSignal;
  readonly random: () => number;
  readonly metrics: Pick<JobMetricsSink, 'enqueued'>;
};

/** The approximate overhead in bytes per job, and per page for its keys and header. */
const JOB_OVERHEAD_BYTES = 16;
const PAGE_OVERHEAD_BYTES = 1_000;
/**
 * While a transaction with several callers is in flight, new calls wait for it for up to `ms`, or until they have
 * `jobs` jobs. One transaction costs about as much as five calls.
 */
const BATCHING = { ms: 10, jobs: 64 };

/**
 * Creates a function that removes as many waiting calls as fit in the budget, but at least one. The function groups
 * their jobs into page drafts and assigns the job IDs.
 */
const createCallTaker = ({ clock, random }: Pick<WriterDeps, 'clock' | 'random'>) => {
  const nextPageName = createPageNameGenerator(random);
  return (waiting: EnqueueCall[], budget: TxnBudget): Pick<Batch, 'calls' | 'drafts'> => {
    const drafts: PageDraft[] = [];
    const queues = new Set<string>();
    const nowMs = clock.now();
    const addToDraft = (job: NewJob, text: string): string => {
      const { queueId, priority, record } = job;
      const isPaged = fitsPage(record);
      let draft = isPaged
        ? drafts.findLast((candidate) => candidate.texts !== null && canSharePage(candidate, job))
        : undefined;
      if (draft === undefined || draft.count >= MAX_JOBS_PER_PAGE || draft.chars >= PAGE_CHARS) {
        draft = {
          queueId,
          priority,
          record,
          page: nextPageName({ queueId, priority, nowMs }),
          texts: isPaged ? [] : null,
          count: 0,
          chars: 0,
        };
        drafts.push(draft);
        budget.ops -= (isPaged ? 2 : opsForOwnRecord(record)) + (queues.has(queueId) ? 0 : 1);
        budget.bytes -= PAGE_OVERHEAD_BYTES;
        queues.add(queueId);
      }
      draft.texts?.push(text);
      draft.chars += text.length;
      draft.count += 1;
      return idInPage(draft.page, draft.count - 1);
    };
    let callCount = 0;
    for (const call of waiting) {
      if (callCount > 0 && (call.guard !== null || call.bytes > budget.bytes || estimateOps(call.jobs) > budget.ops))
        break;
      call.ids = call.jobs.map((job, index) => addToDraft(job, call.texts[index] ?? ''));
      budget.bytes -= call.bytes;
      callCount += 1;
    }
    return { calls: waiting.splice(0, callCount), drafts };
  };
};

export const createWriter = ({ lanes, clock, signal, random, metrics }: WriterDeps): Writer => {
  const takeCalls = createCallTaker({ clock, random });
  let worker: LocalWorker | null = null;
  const externalWorkers = new Set<ProposeClaim>();
  let preferCalls = false;
  const shared: EnqueueCall[] = [];
  const guarded: EnqueueCall[] = [];
  /** The in-flight batches that have several callers, each with the timer that ends the wait for it. */
  const multiCallBatches = new Map<Batch, NodeJS.Timeout>();
  const shouldWaitForBatch = (): boolean =>
    multiCallBatches.size > 0 &&
    shared.length > 0 &&
    shared.reduce((sum, { jobs }) => sum + jobs.length, 0) < BATCHING.jobs;

  const next = (waiting: EnqueueCall[]): Batch | null => {
    const [first] = waiting;
    const budget = createBudget(ENQUEUE_OPS_MAX);
    // Outcomes go first. If they leave no space for the first call, the next transaction is reserved for calls, so that
    // neither side starves.
    const outcomes =
      waiting === shared && !(preferCalls && first !== undefined) ? (worker?.outcomes(budget) ?? null) : null;
    const fits =
      outcomes === null ||
      first === undefined ||
      (estimateOps(first.jobs) <= budget.ops && first.bytes <= budget.bytes);
    if (waiting === shared) preferCalls = !fits;
    const { calls, drafts } = takeCalls(
      fits ? waiting : [],
      outcomes === null ? createBudget(ENQUEUE_OPS_MAX) : budget,
    );
    if (calls.length === 0 && outcomes === null) return null;
    const canStart = drafts.length > 0 && drafts.every(({ record }) => isReady(record));
    return {
      calls,
      drafts,
      outcomes,
      immediateClaim: canStart ? findImmediateClaim(drafts, [worker?.propose, ...externalWorkers]) : null,
    };
  };

  const send = async (lane: Lane, batch: Batch): Promise<void> => {
    const endBatchWait = (): void => {
      clearTimeout(multiCallBatches.get(batch));
      if (multiCallBatches.delete(batch)) batcher.wake();
    };
    if (batch.calls.length > 1) multiCallBatches.set(batch, setTimeout(endBatchWait, BATCHING.ms));
    try {
      const isWritten = await writeBatch(batch, (write) => lane.write(write, { signal, retryUntilKnown: false }));
      for (const { count } of isWritten ? batch.drafts : []) metrics.enqueued(count);
      for (const { resolve, ids } of batch.calls) resolve(isWritten ? ids : null);
    } catch (error) {
      for (const { reject } of batch.calls) reject(error);
    }
    endBatchWait();
  };

  const batcher = createBatcher(lanes.shared, { next: () => (shouldWaitForBatch() ? null : next(shared)), send });
  const guardedBatcher = createBatcher(lanes.guarded, { next: () => next(guarded), send });
  return {
    enqueue: (jobs, guard = null) =>
      new Promise((resolve, reject) => {
        const texts = jobs.map(({ record }) => textInPage(record));
        const bytes = texts.reduce((sum, text) => sum + JOB_OVERHEAD_BYTES + Buffer.byteLength(text), 0);
        const call = { jobs, texts, bytes, guard, ids: [], resolve, reject };
        if (guard === null) shared.push(call);
        else if (jobs[0]?.record.queue === FAILOVER_QUEUE) guarded.unshift(call);
        else guarded.push(call);
        (guard === null ? batcher : guardedBatcher).wake();
      }),
    offerTo: (propose) => {
      externalWorkers.add(propose);
      return () => void externalWorkers.delete(propose);
    },
    wake: batcher.wake,
    setWorker: (current) => {
      worker = current;
    },
  };
};

const estimateOps = (jobs: readonly NewJob[]): number => {
  if (jobs.length === 1 && jobs[0]?.record.awaits === undefined) return 3;
  const load = createOpsEstimator();
  let ops = 0;
  for (const job of jobs) ops = load.add(job);
  return ops;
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

const toJobRefs = ({ page, texts, record: { timeoutMs } }: PageDraft): JobRef[] =>
  texts?.map((_, slot) => ({ id: idInPage(page, slot), storage: 'page', attempt: 1, timeoutMs })) ?? [
    { id: idInPage(page, 0), storage: 'standalone', attempt: 1, timeoutMs },
  ];

/** Builds the put operation that stores the ready jobs of a draft. */
const putDraft = ({ page, record, texts }: PageDraft): Extract<Op, { kind: 'put' }> => ({
  kind: 'put',
  key: getStorageKey({ id: idInPage(page, 0), storage: texts === null ? 'standalone' : 'page' }),
  value: texts === null ? encodeJson(record) : encodePage(record, texts),
});

/** Builds the write that stores the jobs of a draft without claiming them. */
const putUnclaimed = (draft: PageDraft): Partial<LaneWrite> => {
  const { page, queueId, record, count } = draft;
  if (draft.texts === null)
    return isReady(record) ? putReady(idInPage(page, 0), record) : putWaiting(idInPage(page, 0), record, 'scheduled');
  const open = putOpen(page, { v: 1, kind: record.kind, timeoutMs: record.timeoutMs, slots: [[0, count]] });
  return { ops: [putDraft(draft), open], counts: [{ queueId, phase: 'queued', by: count }] };
};

/**
 * Commits a batch. Returns false if a guard's condition failed. If the immediate claim or the outcomes are rejected,
 * the jobs are written again without them and with the same IDs.
 */
const writeBatch = async (
  { calls, drafts, immediateClaim, outcomes }: Batch,
  write: (write: LaneWrite) => ReturnType<Lane['write']>,
): Promise<boolean> => {
  const guards = () =>
    calls.flatMap(({ guard, ids }) => (guard === null ? [] : [{ compares: guard.compares, ops: guard.ops(ids) }]));
  const buildUnclaimedWrite = () => joinWrites([...drafts.map(putUnclaimed), ...guards()]);
  if (immediateClaim === null && outcomes === null) return (await write(buildUnclaimedWrite())).ok;
  let isSent = false;
  try {
    const puts = immediateClaim === null ? [] : drafts.map(putDraft);
    const counts = drafts.map(({ queueId, count }) => ({ queueId, phase: 'running' as const, by: count }));
    const jobsWrite =
      immediateClaim === null
        ? buildUnclaimedWrite()
        : joinWrites([{ ops: puts, counts }, immediateClaim.write, ...guards()]);
    const combinedWrite = outcomes === null ? jobsWrite : joinWrites([jobsWrite, await outcomes.prepare()]);
    isSent = true;
    const result = await write(combinedWrite);
    if (result.ok) {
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
  return calls.length > 0 && (await write(buildUnclaimedWrite())).ok;
};

/** Returns true if the error guarantees that no copy of the transaction was applied. */
const isNotApplied = (error: unknown): boolean =>
  isAppError(error, 'NO_SPACE') ||
  ((isAppError(error, 'TIMEOUT') || isAppError(error, 'ETCD_UNAVAILABLE') || isAppError(error, 'NO_QUORUM')) &&
    error.data.outcome === 'not-applied');
