/**
 * Writes the outcomes of external workers' attempts, on whichever replica receives them. Concurrent outcomes from one
 * worker share a transaction, which compares the registration and each claim. If two replicas change the same claim at
 * once, one of them reads the claim again and retries.
 */
import { AppError } from '@quorate/core/errors/app-error';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import type { Clock } from '@quorate/kit/clock';
import type { Buckets } from '../store/expiry-buckets';
import { LANE_OPS_MAX, type Lane } from '../store/lane';
import { readFreedStep } from '../store/limits-store';
import { createBudget, fitOutcomes, planOutcomes } from '../store/outcome-store';
import { dropProgress } from '../store/progress-store';
import { findJob } from '../store/read-store';
import { joinWrites } from '../store/records';
import {
  type FoundClaim,
  getFencingToken,
  type JobsEtcd,
  readClaims,
  readJobValues,
  registered,
} from '../store/worker-store';
import { createBatcher } from '../worker/batcher';
import { loadClaim } from '../worker/claim';
import type { JobMetricsSink } from '../worker/job-metrics';
import type { ExternalWorker } from './external-registry';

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
type MatchedOutcome = { readonly item: PendingOutcome; readonly claim: FoundClaim };

/** The maximum number of tries. When several replicas change a claim at once, one of them succeeds in each round. */
const MAX_TRIES = 50;
const MAX_BATCH_SIZE = 24;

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
      for (const item of await writeOutcomes({ ...deps, lane }, batch)) {
        item.tries += 1;
        if (item.tries < MAX_TRIES) waiting.unshift(item);
        else
          item.reject(
            new AppError('CONFLICT', {
              message: `could not update the jobs claimed by worker ${id} because of repeated concurrent changes`,
            }),
          );
      }
    } catch (error) {
      for (const { reject } of batch) reject(error);
    } finally {
      busy.delete(id);
    }
  };

  const batcher = createBatcher(deps.lanes, { next, send });
  return {
    end: (ended) =>
      new Promise((resolve, reject) => {
        waiting.push({ ...ended, tries: 0, resolve, reject });
        batcher.wake();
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
  const { claims } = await readClaims(etcd, { worker: worker.id }, signal);
  const { found, missing, duplicates } = matchClaims(claims, batch);
  await Promise.all(missing.map((item) => handleMissingClaim(etcd, item, signal)));
  const touched = [...new Set(found.map(({ claim }) => claim))];
  const reportedClaims = touched.map((claim) => ({
    ...claim,
    jobs: claim.jobs.filter(({ id }) => found.some(({ item }) => item.jobId === id)),
  }));
  const values = await readJobValues(etcd, { jobs: reportedClaims.flatMap(({ jobs }) => jobs) }, signal);
  // Reserve one extra operation per job, for deleting its progress.
  const budget = createBudget(LANE_OPS_MAX - MAX_BATCH_SIZE);
  const endedAtMs = deps.clock.now();
  const parts = touched.flatMap((claim, index) => {
    const { jobs } = loadClaim(reportedClaims[index] ?? claim, values);
    const all = jobs.flatMap((job) =>
      found.filter(({ item }) => item.jobId === job.id).map(({ item }) => ({ job, item, end: item.end, endedAtMs })),
    );
    const outcomes = fitOutcomes(all, budget);
    return outcomes.length === 0 ? [] : [{ claim, outcomes }];
  });
  const included = parts.flatMap(({ outcomes }) => outcomes);
  const deferred = [
    ...found.map(({ item }) => item).filter((item) => !included.some((outcome) => outcome.item === item)),
    ...duplicates,
  ];
  if (included.length === 0) return deferred;
  const ended = await Promise.all(parts.map(({ claim, outcomes }) => planOutcomes(deps, claim, outcomes)));
  const queues = included.flatMap(({ job }) => job.record?.queue ?? []);
  const extraWrite = { compares: [registered(worker)], ops: included.map(({ job }) => dropProgress(job.id)) };
  const write = joinWrites([
    extraWrite,
    ...ended.map((candidate) => candidate.write),
    await readFreedStep(etcd, queues, signal),
  ]);
  if (!(await lane.write(write, { signal, retryUntilKnown: true })).ok)
    return [...included.map(({ item }) => item), ...deferred];
  // Another replica's clock may have set the claim time, so the duration can be negative.
  for (const [index, { claim }] of parts.entries())
    for (const phase of ended[index]?.phases ?? [])
      if (phase !== null) deps.metrics.finished(phase, Math.max(0, endedAtMs - claim.claimedAtMs));
  for (const { item } of included) item.resolve();
  return deferred;
};

/**
 * Finds the claim for each outcome, by job ID and fencing token. If a job has two outcomes, the second is deferred to a
 * later batch.
 */
const matchClaims = (
  claims: readonly FoundClaim[],
  batch: readonly PendingOutcome[],
): { found: MatchedOutcome[]; missing: PendingOutcome[]; duplicates: PendingOutcome[] } => {
  const found: MatchedOutcome[] = [];
  const missing: PendingOutcome[] = [];
  const duplicates: PendingOutcome[] = [];
  const seen = new Set<string>();
  for (const item of batch) {
    const claim = claims.find(
      (candidate) => getFencingToken(candidate) === item.fence && candidate.jobs.some(({ id }) => id === item.jobId),
    );
    if (seen.has(item.jobId)) duplicates.push(item);
    else if (claim === undefined) missing.push(item);
    else found.push({ item, claim });
    seen.add(item.jobId);
  }
  return { found, missing, duplicates };
};

/** Handles an outcome that matches no claim. Either the outcome is already stored, or the worker has lost the job. */
const handleMissingClaim = async (
  etcd: JobsEtcd,
  { worker, jobId, fence, end, resolve, reject }: PendingOutcome,
  signal: AbortSignal,
): Promise<void> => {
  const job = await findJob(etcd, jobId, signal);
  const attempt = (job?.record.history ?? []).find(
    (candidate) => candidate.fence === fence && candidate.worker === worker.registration.id,
  );
  // An attempt that fails while a cancel request exists is recorded as canceled.
  if (
    attempt !== undefined &&
    (attempt.outcome === end.kind || (attempt.outcome === 'cancelled' && end.kind === 'failed'))
  )
    return resolve();
  reject(
    new AppError('JOB_LEASE_LOST', {
      message: `worker ${worker.registration.id} does not hold job ${jobId} with fencing token ${fence}${attempt === undefined ? '' : `: the attempt has already finished (${attempt.outcome})`}`,
      data: { jobId, fence },
    }),
  );
};
