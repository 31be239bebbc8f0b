/**
 * Builds the etcd writes that end attempts and remove their jobs from a claim. Jobs that succeed within their page
 * share one record in `completions/`. Every other job gets its own record.
 */
import { isTooDeep } from '@quorate/core/api/depth';
import { builtInRule } from '@quorate/core/jobs/built-in-kinds';
import { hasCommitPoint } from '@quorate/core/jobs/commit-points';
import { type AttemptEnd, endAttempt } from '@quorate/core/jobs/end-attempt';
import { MAX_FAILURE_BYTES } from '@quorate/core/jobs/job-failure';
import { getJobQueueId, getJobSlot, getPageName, idInPage } from '@quorate/core/jobs/job-id';
import {
  type FinishedJobRecord,
  type JobRecord,
  type PageResultsRecord,
  toFinishedJobRecord,
} from '@quorate/core/jobs/job-record';
import { isReported } from '@quorate/core/jobs/settled-job';
import { toSlotRanges } from '@quorate/core/jobs/slots';
import { keys } from '../../../platform/store/keys';
import { putHistoryEntry } from './history-index';
import { estimateJsonBytes, getBacklogBytes, getPayloadBytes } from './job-bytes';
import { getStorageKey, type LoadedJob } from './pages';
import {
  countBacklog,
  deleteOp,
  encodeJson,
  getUniqueKey,
  joinWrites,
  putFinished,
  putQuarantined,
  putReady,
  putTombstone,
  putWaiting,
  unchanged,
} from './records';
import { putUnreported } from './settled-store';
import { type FoundClaim, getFencingToken, type JobRef, putClaim } from './worker-store';
import { type QueueWrite, WRITE_BYTES_MAX } from './write-channel';

/** The outcome of one attempt. A job with an unreadable record is quarantined regardless of `end`. */
export type AttemptOutcome = { readonly job: JobRef & LoadedJob; readonly end: AttemptEnd; readonly endedAtMs: number };

/** A job with a larger result gets its own record, so that the results of a page fit in one value. */
const RESULT_CHARS = 1_024;
/** The maximum number of bytes that an attempt adds to a record, which stores the error twice. */
const ATTEMPT_BYTES = 2 * MAX_FAILURE_BYTES + 1_000;
/** The maximum size of the record from which a job's outcome is reported. */
const REPORT_BYTES = 4_000;

/** The keys and headers of a page, a record in `completions/` and its history entry, and each job's share of them. */
const COMPLETION_OVERHEAD_BYTES = { record: 750, job: 32 };

const staysInPage = ({ job, end }: AttemptOutcome): boolean =>
  job.storage === 'page' &&
  job.record !== null &&
  end.kind === 'succeeded' &&
  !hasCommitPoint(job.record.kind) &&
  (end.result === null || (JSON.stringify(end.result).length <= RESULT_CHARS && !isTooDeep([[[end.result]]])));

/**
 * The operations and bytes that are still available in a transaction, and the job classes that are already accounted
 * for.
 */
export type TxnBudget = { ops: number; bytes: number; readonly classes: Set<string> };
export const createBudget = (ops: number, bytes = WRITE_BYTES_MAX): TxnBudget => ({ ops, bytes, classes: new Set() });

/**
 * Returns the leading outcomes of one claim that fit in the budget, and subtracts their cost from the budget. Any
 * single outcome fits in an empty transaction.
 */
export const fitOutcomes = <T extends AttemptOutcome>(outcomes: readonly T[], budget: TxnBudget): readonly T[] => {
  let page = '-';
  // One operation updates the claim itself.
  budget.ops -= 1;
  const firstOverBudget = outcomes.findIndex((outcome) => {
    const { job, end } = outcome;
    const isInPage = staysInPage(outcome);
    if (end.kind === 'succeeded' && end.result !== null) budget.bytes -= 3 * JSON.stringify(end.result).length;
    if (job.record !== null && (end.kind !== 'succeeded' || isReported(job.record, 'succeeded'))) {
      budget.ops -= 1;
      budget.bytes -= REPORT_BYTES;
    }
    if (isInPage && job.record?.uniqueKey !== undefined) budget.ops -= 1;
    if (!isInPage || !job.id.startsWith(page)) {
      chargeBudget(budget, outcome, isInPage);
      if (isInPage) page = getPageName(job.id);
    }
    return budget.ops < 0 || budget.bytes < 0;
  });
  return firstOverBudget < 0 ? outcomes : outcomes.slice(0, firstOverBudget);
};

/** Subtracts the cost of one shared `completions/` record or of one job's own record. */
const chargeBudget = (budget: TxnBudget, { job, end }: AttemptOutcome, isInPage: boolean): void => {
  // Each class needs its counter and the freed-capacity signal.
  if (!budget.classes.has(getJobQueueId(job.id))) budget.ops -= 2;
  budget.classes.add(getJobQueueId(job.id));
  budget.ops -= isInPage ? 2 : end.kind === 'succeeded' && job.record?.uniqueKey === undefined ? 3 : 5;
  if (job.record !== null && hasCommitPoint(job.record.kind)) budget.ops -= 1;
  if (!isInPage)
    budget.bytes -= Math.min(job.sizeBytes, WRITE_BYTES_MAX / 2) + (end.kind === 'succeeded' ? 0 : ATTEMPT_BYTES);
};

export type OutcomeDeps = {
  readonly random: () => number;
  readonly signal: AbortSignal;
};
export type OutcomePlan = {
  /** The write, which fails if the claim has changed. */
  readonly write: QueueWrite;
  /** The jobs that remain in the claim. */
  readonly rest: readonly JobRef[];
  /** The final phase for each outcome, or null if the job is not finished. */
  readonly phases: readonly (FinishedJobRecord['phase'] | null)[];
};

/** Builds the write that records the outcomes and removes their jobs from the claim. */
export const planOutcomes = (
  deps: Pick<OutcomeDeps, 'random'>,
  claim: FoundClaim,
  outcomes: readonly AttemptOutcome[],
): OutcomePlan => {
  const steps: Partial<QueueWrite>[] = [];
  const phases: OutcomePlan['phases'][number][] = [];
  const resultsByPage = new Map<string, AttemptOutcome[]>();
  for (const outcome of outcomes) {
    const { job, end, endedAtMs } = outcome;
    if (end.kind === 'succeeded' && staysInPage(outcome)) {
      const page = getPageName(job.id);
      if (resultsByPage.get(page)?.push(outcome) === undefined) resultsByPage.set(page, [outcome]);
      phases.push('succeeded');
      if (job.record?.uniqueKey !== undefined) steps.push({ ops: [deleteOp(getUniqueKey(job.record))] });
      if (job.record !== null && isReported(job.record, 'succeeded'))
        steps.push({ ops: putUnreported(job.record, { id: job.id, phase: 'succeeded', endedAtMs }) });
      continue;
    }
    const { step, phase } =
      job.record === null ? quarantineUnreadable(job) : planTransition(deps, claim, { ...outcome, record: job.record });
    steps.push(step);
    phases.push(phase);
  }
  for (const [page, succeeded] of resultsByPage) steps.push(putCompletions(claim, page, succeeded));
  const endedIds = outcomes.length === claim.jobs.length ? null : new Set(outcomes.map(({ job }) => job.id));
  const rest = endedIds === null ? [] : claim.jobs.filter(({ id }) => !endedIds.has(id));
  return {
    write: joinWrites([{ compares: [unchanged(claim)], ops: [putClaim(claim, rest)] }, ...steps]),
    rest,
    phases,
  };
};

/** Builds the step that stores the jobs of one page that have succeeded under a claim, with their history entry. */
const putCompletions = (claim: FoundClaim, page: string, outcomes: readonly AttemptOutcome[]): QueueWrite => {
  const { replica, worker, claimedAtMs: startedAtMs } = claim;
  const queueId = getJobQueueId(page);
  const jobs: PageResultsRecord['jobs'] = [];
  const indexed = { endedAtMs: 0, bytes: COMPLETION_OVERHEAD_BYTES.record };
  let backlogBytes = 0;
  for (const { job, end, endedAtMs } of outcomes) {
    if (end.kind !== 'succeeded' || job.record === null) continue;
    jobs.push([getJobSlot(job.id), endedAtMs - startedAtMs, end.result]);
    indexed.endedAtMs = Math.max(indexed.endedAtMs, endedAtMs);
    indexed.bytes += COMPLETION_OVERHEAD_BYTES.job + getPayloadBytes(job.record) + estimateJsonBytes(end.result);
    backlogBytes += getBacklogBytes(job.record);
  }
  const record: PageResultsRecord = {
    v: 1,
    replica,
    worker,
    fence: getFencingToken(claim),
    startedAtMs,
    jobs,
    indexed,
  };
  const firstSlot = jobs[0]?.[0] ?? 0;
  const slots = toSlotRanges(jobs.map(([slot]) => slot).sort((left, right) => left - right));
  return joinWrites([
    {
      ops: [{ kind: 'put', key: `${keys.jobs.pageCompletions(page)}${firstSlot}`, value: encodeJson(record) }],
      counts: [
        { queueId, phase: 'running', by: -jobs.length },
        { queueId, phase: 'backlogBytes', by: -backlogBytes },
      ],
    },
    putHistoryEntry({ id: idInPage(page, firstSlot), phase: 'succeeded', slots, ...indexed }),
  ]);
};

type JobTransition = { readonly step: Partial<QueueWrite>; readonly phase: FinishedJobRecord['phase'] | null };

/** Removes the job from its page or deletes its own record, and decrements the running count. */
const removeRunningJob = (job: JobRef): Partial<QueueWrite> => ({
  ops: [job.storage === 'page' ? putTombstone(job.id) : deleteOp(getStorageKey(job))],
  counts: [{ queueId: getJobQueueId(job.id), phase: 'running', by: -1 }],
});

/** Moves whatever is left of an unreadable job to quarantine. */
const quarantineUnreadable = (job: AttemptOutcome['job']): JobTransition => ({
  step: joinWrites([removeRunningJob(job), putQuarantined(job.id, job.rest ?? encodeJson({ v: 1 }))]),
  phase: null,
});

const planTransition = (
  { random }: Pick<OutcomeDeps, 'random'>,
  claim: FoundClaim,
  { job, record, end, endedAtMs }: AttemptOutcome & { record: JobRecord },
): JobTransition => {
  const { replica, worker, claimedAtMs: startedAtMs } = claim;
  const { id } = job;
  const fence = getFencingToken(claim);
  const ended = endAttempt(
    record,
    { attempt: { number: job.attempt, replica, worker, startedAtMs, fence }, end, nowMs: endedAtMs },
    random(),
  );
  const queueId = getJobQueueId(id);
  const backlog = [countBacklog(queueId, record, -1)];
  if (!('result' in ended)) backlog.push(countBacklog(queueId, ended.record, 1));
  const removal = joinWrites([removeRunningJob(job), { counts: backlog }]);
  if ('result' in ended) {
    const { phase, result } = ended;
    const putRecord = putFinished(
      id,
      toFinishedJobRecord(ended.record, { phase, startedAtMs, endedAtMs, result, fence }),
    );
    const ops =
      phase === 'cancelled' ? [deleteOp(keys.jobs.cancel(id))] : putUnreported(ended.record, { id, phase, endedAtMs });
    return { step: joinWrites([removal, putRecord, { ops }]), phase };
  }
  if (ended.phase === 'queued')
    return {
      step: joinWrites([job.storage === 'page' ? removal : { ...removal, ops: [] }, putReady(id, ended.record)]),
      phase: null,
    };
  return {
    step: joinWrites([
      removal,
      ended.phase === 'retrying'
        ? retryLater(id, { before: record, after: ended.record }, endedAtMs)
        : quarantine(id, ended.record, endedAtMs),
    ]),
    phase: null,
  };
};

/** A job of Quorate releases its unique key, which would otherwise block all later backups of a VM, for example. */
const quarantine = (id: string, record: JobRecord, endedAtMs: number): QueueWrite => {
  const releasesKey = record.uniqueKey !== undefined && builtInRule(record.kind)?.queue !== undefined;
  const stored = releasesKey ? { ...record, uniqueKey: undefined } : record;
  return joinWrites([
    putQuarantined(id, encodeJson(stored)),
    { counts: [countBacklog(getJobQueueId(id), record, -1), countBacklog(getJobQueueId(id), stored, 1)] },
    { ops: releasesKey ? [deleteOp(getUniqueKey(record))] : [] },
    { ops: putUnreported(record, { id, phase: 'quarantined', endedAtMs }) },
  ]);
};

/** A job that is retried beyond its limit may never reach a final state, so it is reported when it passes the limit. */
const retryLater = (id: string, { before, after }: Record<'before' | 'after', JobRecord>, endedAtMs: number) => {
  const limit = after.retry.attempts;
  // An attempt that has lost its worker is queued again without a report, so it can pass the limit unnoticed.
  const failures = (after.history ?? []).filter(({ outcome, number }) => outcome === 'failed' && number >= limit);
  const isFirstFailure = failures.length === 1 && failures[0] === after.history?.at(-1);
  const isStuck = after.attempts >= limit && (before.attempts < limit || isFirstFailure);
  const ops = isStuck ? putUnreported(after, { id, phase: 'stuck', endedAtMs }) : [];
  return joinWrites([putWaiting(id, after, 'retrying'), { ops }]);
};
