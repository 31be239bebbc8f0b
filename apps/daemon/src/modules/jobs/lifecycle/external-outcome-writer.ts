/**
 * Writes the outcomes of external workers' attempts, on whichever replica receives them. Concurrent outcomes from one
 * worker share a transaction, which compares the registration and each claim. If two replicas change the same claim at
 * once, one of them reads the claim again and retries.
 */
import { AppError } from '@quorate/core/errors/app-error';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import { parseJobId } from '@quorate/core/jobs/job-id';
import type { Clock } from '@quorate/kit/clock';
import { createBatcher } from '../store/batcher';
import type { Buckets } from '../store/expiry-buckets';
import type { ExternalWorker } from '../store/external-registry';
import { LANE_OPS_MAX, type Lane } from '../store/lane';
import { readFreedStep } from '../store/limits-store';
import { createBudget, fitOutcomes, planOutcomes } from '../store/outcome-store';
import { dropProgress, findJobsWithProgress } from '../store/progress-store';
import { type FoundJob, findJobs } from '../store/read-store';
import { joinWrites } from '../store/records';
import {
  type FoundClaim,
  type JobsEtcd,
  mapJobsToClaims,
  readClaims,
  readJobValues,
  registered,
} from '../store/worker-store';
import { loadClaim } from './claim';
import type { JobMetricsSink } from './job-metrics';

export type ExternalOutcome = {
  readonly worker: ExternalWorker;
  readonly jobId: string;
  readonly fence: string;
  readonly end: AttemptEnd;
};
type PendingOutcome = ExternalOutcome & {
  tries: number;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
};

/** The maximum number of tries. When several replicas change a claim at once, one of them succeeds in each round. */
const MAX_TRIES = 50;
/** The maximum number of outcomes that one round considers. Successful jobs of one page cost a single operation. */
const MAX_BATCH_SIZE = 1_000;
/** The maximum number of progress keys that one transaction deletes. */
const MAX_PROGRESS_DELETES = 50;

export type ExternalOutcomeWriterDeps = {
  readonly etcd: JobsEtcd;
  readonly lanes: readonly Lane[];
  readonly buckets: Buckets;
  readonly clock: Pick<Clock, 'now'>;
  readonly random: () => number;
  readonly signal: AbortSignal;
  readonly metrics: Pick<JobMetricsSink, 'finished'>;
};

export type ExternalOutcomeWriter = {
  /**
   * Resolves when the outcome is stored, or if it was already stored. Throws `JOB_LEASE_LOST` if the worker does not
   * hold the job.
   */
  readonly end: (ended: ExternalOutcome) => Promise<void>;
};

/** Creates the writer that batches outcomes by worker. Each worker has at most one transaction in flight. */
export const createExternalOutcomeWriter = (deps: ExternalOutcomeWriterDeps): ExternalOutcomeWriter => {
  let waiting: PendingOutcome[] = [];
  const busy = new Set<string>();

  const next = (): readonly PendingOutcome[] | null => {
    const first = waiting.find(({ worker }) => !busy.has(worker.registration.id));
    if (first === undefined) return null;
    const { id } = first.worker.registration;
    const batch = waiting.filter(({ worker }) => worker.registration.id === id);
    const selected = new Set(batch.slice(0, MAX_BATCH_SIZE));
    waiting = waiting.filter((item) => !selected.has(item));
    busy.add(id);
    return [...selected];
  };

  const send = async (lane: Lane, batch: readonly PendingOutcome[]): Promise<void> => {
    const id = batch[0]?.worker.registration.id ?? '';
    try {
      const remaining = await writeOutcomes({ ...deps, lane }, batch);
      const message = `could not update the jobs claimed by worker ${id} because of repeated concurrent changes`;
      for (const { tries, reject } of remaining) if (tries >= MAX_TRIES) reject(new AppError('CONFLICT', { message }));
      waiting = [...remaining.filter(({ tries }) => tries < MAX_TRIES), ...waiting];
    } catch (error) {
      for (const { reject } of batch) reject(error);
    } finally {
      busy.delete(id);
    }
  };

  const batcher = createBatcher(deps.lanes, { next, send });
  let isWakeScheduled = false;
  const wake = (): void => {
    isWakeScheduled = false;
    batcher.wake();
  };
  return {
    end: (ended) =>
      new Promise((resolve, reject) => {
        waiting.push({ ...ended, tries: 0, resolve, reject });
        // The writer starts after the current task, so that all outcomes of one request share a transaction.
        if (!isWakeScheduled) queueMicrotask(wake);
        isWakeScheduled = true;
      }),
  };
};

/** Writes as many outcomes as possible in one transaction, and returns the outcomes that must be retried. */
const writeOutcomes = async (
  deps: ExternalOutcomeWriterDeps & { readonly lane: Lane },
  batch: readonly PendingOutcome[],
): Promise<readonly PendingOutcome[]> => {
  const { etcd, lane, signal } = deps;
  const worker = batch[0]?.worker.registration;
  if (worker === undefined) return [];
  const ids = batch.map(({ jobId }) => jobId);
  const [{ claims }, withProgress] = await Promise.all([
    readClaims(etcd, { worker: worker.id }, signal),
    findJobsWithProgress(etcd, ids, signal),
  ]);
  const { found, missing, postponed } = matchClaims(claims, batch, withProgress);
  await handleMissingClaims(etcd, missing, signal);
  const reported = claims.flatMap((claim) => {
    const jobs = claim.jobs.filter(({ id }) => found.has(id));
    return jobs.length === 0 ? [] : [{ claim, jobs }];
  });
  const values = await readJobValues(etcd, { jobs: reported.flatMap(({ jobs }) => jobs) }, signal);
  const budget = createBudget(LANE_OPS_MAX - Math.min(withProgress.size, MAX_PROGRESS_DELETES));
  const endedAtMs = deps.clock.now();
  const parts = reported.flatMap(({ claim, jobs }) => {
    const all = loadClaim({ ...claim, jobs }, values).jobs.map((job) => {
      const item = found.get(job.id) as PendingOutcome;
      return { job, item, end: item.end, endedAtMs };
    });
    const outcomes = fitOutcomes(all, budget);
    return outcomes.length === 0 ? [] : [{ claim, outcomes }];
  });
  const included = parts.flatMap(({ outcomes }) => outcomes);
  for (const { job } of included) found.delete(job.id);
  const deferred = [...found.values(), ...postponed];
  if (included.length === 0) {
    for (const item of deferred) item.tries += 1;
    return deferred;
  }
  const ended = await Promise.all(parts.map(({ claim, outcomes }) => planOutcomes(deps, claim, outcomes)));
  const queues = included.flatMap(({ job }) => job.record?.queue ?? []);
  const progressDeletes = included.flatMap(({ job }) => (withProgress.has(job.id) ? [dropProgress(job.id)] : []));
  const write = joinWrites([
    { compares: [registered(worker)], ops: progressDeletes },
    ...ended.map((candidate) => candidate.write),
    await readFreedStep(etcd, queues, signal),
  ]);
  if (!(await lane.write(write, { signal, retryUntilKnown: true })).ok) {
    for (const { item } of included) item.tries += 1;
    return [...included.map(({ item }) => item), ...deferred];
  }
  // Another replica's clock may have set the claim time, so the duration can be negative.
  for (const [index, { claim }] of parts.entries())
    for (const phase of ended[index]?.phases ?? [])
      if (phase !== null) deps.metrics.finished(phase, Math.max(0, endedAtMs - claim.claimedAtMs));
  for (const { item } of included) item.resolve();
  return deferred;
};

/**
 * Matches each outcome to a claim, by job ID and fencing token. An outcome is postponed to a later transaction if it is
 * the second one for its job, or if too many jobs have progress to delete.
 */
const matchClaims = (
  claims: readonly FoundClaim[],
  batch: readonly PendingOutcome[],
  withProgress: ReadonlySet<string>,
) => {
  const tokens = mapJobsToClaims(claims);
  const found = new Map<string, PendingOutcome>();
  const missing: PendingOutcome[] = [];
  const postponed: PendingOutcome[] = [];
  let progressDeletes = 0;
  for (const item of batch) {
    if (tokens.get(item.jobId)?.fence !== item.fence) missing.push(item);
    else if (found.has(item.jobId)) postponed.push(item);
    else if (withProgress.has(item.jobId) && ++progressDeletes > MAX_PROGRESS_DELETES) postponed.push(item);
    else found.set(item.jobId, item);
  }
  return { found, missing, postponed };
};

/** Handles outcomes that match no claim. Either an outcome is already stored, or the worker has lost the job. */
const handleMissingClaims = async (
  etcd: JobsEtcd,
  outcomes: readonly PendingOutcome[],
  signal: AbortSignal,
): Promise<void> => {
  const ids = outcomes.map(({ jobId }) => jobId).filter((id) => parseJobId(id) !== null);
  const jobs = new Map((await findJobs(etcd, ids, signal)).map((job) => [job.id, job]));
  for (const outcome of outcomes) settleFromHistory(outcome, jobs.get(outcome.jobId));
};

const settleFromHistory = (
  { worker, jobId, fence, end, resolve, reject }: PendingOutcome,
  job: FoundJob | undefined,
): void => {
  const attempt = (job?.record.history ?? []).find(
    (candidate) => candidate.fence === fence && candidate.worker === worker.registration.id,
  );
  // An attempt that fails while a cancel request exists is recorded as canceled.
  if (
    attempt !== undefined &&
    (attempt.outcome === end.kind || (attempt.outcome === 'cancelled' && end.kind === 'failed'))
  )
    resolve();
  else
    reject(
      new AppError('JOB_LEASE_LOST', {
        message: `worker ${worker.registration.id} does not hold job ${jobId} with fencing token ${fence}${attempt === undefined ? '' : `: the attempt has already finished (${attempt.outcome})`}`,
        data: { jobId, fence },
      }),
    );
};
