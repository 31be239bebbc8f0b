/**
 * Writes the outcomes of external workers' attempts, on whichever replica receives them. Concurrent outcomes share a
 * transaction, which compares each registration and each claim. If the transaction is rejected, each worker's claims
 * are read again, and its outcomes are retried in a transaction of their own.
 */
import { AppError } from '@quorate/core/errors/app-error';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import { parseJobId } from '@quorate/core/jobs/job-id';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import type { Clock } from '@quorate/kit/clock';
import { createBatcher } from '../store/batcher';
import type { ExternalWorker } from '../store/external-registry';
import { findEvicted, jobEvictedError } from '../store/history-store';
import { readFreedStep } from '../store/limits-store';
import { createBudget, fitOutcomes, planOutcomes } from '../store/outcome-store';
import { type PayloadVault, redactFailure } from '../store/payload-vault';
import { dropAllProgress } from '../store/progress-store';
import { type FoundJob, findJobs } from '../store/read-store';
import { joinWrites } from '../store/records';
import {
  type FoundClaim,
  getFencingToken,
  type JobsEtcd,
  readClaims,
  readJobValues,
  registered,
} from '../store/worker-store';
import { WRITE_OPS_MAX, type WriteChannel } from '../store/write-channel';
import { type LoadedClaim, loadClaim } from './claim';
import type { ClaimCache } from './claim-cache';
import type { Enqueuer } from './enqueue';
import type { JobMetricsSink } from './job-metrics';
import type { Limits } from './limits';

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

export type ExternalOutcomeWriterDeps = {
  readonly etcd: JobsEtcd;
  readonly channels: readonly WriteChannel[];
  readonly clock: Pick<Clock, 'now'>;
  readonly random: () => number;
  readonly signal: AbortSignal;
  readonly metrics: Pick<JobMetricsSink, 'finished'>;
  /** Decrypts the secrets that must be removed from the errors that workers report. */
  readonly vault?: Pick<PayloadVault, 'decrypt'>;
  /** What this replica knows from the claim requests that it serves. Without it, everything is read from etcd. */
  readonly local?: {
    readonly claimCache: ClaimCache;
    readonly limits: Pick<Limits, 'freed'>;
    readonly join: Enqueuer['join'];
    /** Called for each outcome that this writer has stored. */
    readonly onEnded: (worker: ExternalWorker, jobId: string, fence: string) => void;
  };
};

export type ExternalOutcomeWriter = {
  /**
   * Resolves when the outcome is stored, or if it was already stored. Throws `JOB_LEASE_LOST` if the worker does not
   * hold the job.
   */
  readonly end: (ended: ExternalOutcome) => Promise<void>;
};

/** Creates the writer that batches outcomes. Each worker has at most one transaction in flight. */
export const createExternalOutcomeWriter = (deps: ExternalOutcomeWriterDeps): ExternalOutcomeWriter => {
  let waiting: PendingOutcome[] = [];
  const busy = new Set<string>();

  const next = (): readonly PendingOutcome[] | null => {
    const ready = waiting.filter((item) => !busy.has(getWorkerId(item)));
    const [first] = ready;
    if (first === undefined) return null;
    // A worker whose write was rejected is retried alone, so that it cannot fail the outcomes of other workers again.
    const rejected = new Set(ready.filter(({ tries }) => tries > 0).map(getWorkerId));
    const batch = ready.filter((item) =>
      rejected.has(getWorkerId(first)) ? getWorkerId(item) === getWorkerId(first) : !rejected.has(getWorkerId(item)),
    );
    const selected = new Set(batch.slice(0, MAX_BATCH_SIZE));
    waiting = waiting.filter((item) => !selected.has(item));
    for (const item of selected) busy.add(getWorkerId(item));
    return [...selected];
  };

  const send = async (channel: WriteChannel, batch: readonly PendingOutcome[]): Promise<void> => {
    const id = batch[0]?.worker.registration.id ?? '';
    try {
      const remaining = await writeOutcomes({ ...deps, channel }, batch);
      const message = `could not update the jobs claimed by worker ${id} because of repeated concurrent changes`;
      for (const { tries, reject } of remaining) if (tries >= MAX_TRIES) reject(new AppError('CONFLICT', { message }));
      waiting = [...remaining.filter(({ tries }) => tries < MAX_TRIES), ...waiting];
    } catch (error) {
      for (const { reject } of batch) reject(error);
    } finally {
      for (const item of batch) busy.delete(getWorkerId(item));
    }
  };

  const batcher = createBatcher(deps.channels, { next, send });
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

const getWorkerId = ({ worker }: ExternalOutcome): string => worker.registration.id;

/**
 * Returns the claims that the outcomes may belong to. A worker's claims are read unless all that it reports on are
 * cached. `cached` holds the cached claims by key.
 */
const findClaims = async ({ etcd, local, signal }: ExternalOutcomeWriterDeps, batch: readonly PendingOutcome[]) => {
  const fences = new Map<string, Set<string>>();
  for (const item of batch) {
    const worker = getWorkerId(item);
    fences.set(worker, (fences.get(worker) ?? new Set<string>()).add(item.fence));
  }
  const cached = new Map<string, LoadedClaim>();
  const findForWorker = async ([worker, tokens]: [string, Set<string>]): Promise<readonly FoundClaim[]> => {
    const hits = [...tokens].flatMap((fence) => local?.claimCache.get(worker, fence) ?? []);
    if (hits.length < tokens.size) return (await readClaims(etcd, { worker }, signal)).claims;
    for (const hit of hits) cached.set(hit.claim.key, hit);
    return hits.map(({ claim }) => claim);
  };
  return { claims: (await Promise.all([...fences].map(findForWorker))).flat(), cached };
};

/** Returns the claim as a write at `modRevision` has left it. */
const keepJobs = ({ claim, jobs }: LoadedClaim, rest: FoundClaim['jobs'], modRevision: bigint): LoadedClaim => {
  const ids = new Set(rest.map(({ id }) => id));
  return { claim: { ...claim, jobs: rest, modRevision }, jobs: jobs.filter(({ id }) => ids.has(id)) };
};

const redactEnd = ({ vault }: ExternalOutcomeWriterDeps, end: AttemptEnd, record: JobRecord | null): AttemptEnd =>
  'error' in end && vault !== undefined && record !== null
    ? { ...end, error: redactFailure(vault, record, end.error) }
    : end;

/** Writes as many outcomes as possible in one transaction, and returns the outcomes that must be retried. */
const writeOutcomes = async (
  deps: ExternalOutcomeWriterDeps & { readonly channel: WriteChannel },
  batch: readonly PendingOutcome[],
): Promise<readonly PendingOutcome[]> => {
  const { etcd, channel, local, signal } = deps;
  const { claims, cached } = await findClaims(deps, batch);
  const { found, missing, postponed } = matchClaims(claims, batch);
  await handleMissingClaims(etcd, missing, signal);
  const reported = claims.flatMap((claim) => {
    const fence = getFencingToken(claim);
    const jobs = claim.jobs.filter(({ id }) => found.get(id)?.fence === fence);
    return jobs.length === 0 ? [] : [{ claim, jobs }];
  });
  const unloaded = reported.flatMap(({ claim, jobs }) => (cached.has(claim.key) ? [] : jobs));
  const values = await readJobValues(etcd, { jobs: unloaded }, signal);
  const budget = createBudget(WRITE_OPS_MAX);
  const endedAtMs = deps.clock.now();
  const parts = reported.flatMap(({ claim, jobs }) => {
    const reportedIds = new Set(jobs.map(({ id }) => id));
    const loaded = (cached.get(claim.key) ?? loadClaim({ ...claim, jobs }, values)).jobs;
    const all = loaded
      .filter(({ id }) => reportedIds.has(id))
      .map((job) => {
        const item = found.get(job.id) as PendingOutcome;
        return { job, item, end: redactEnd(deps, item.end, job.record), endedAtMs };
      });
    // Deleting progress that may not exist costs less than reading it first.
    budget.ops -= dropAllProgress(jobs).length;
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
  const ended = parts.map(({ claim, outcomes }) => planOutcomes(deps, claim, outcomes));
  const queues = included.flatMap(({ job }) => job.record?.queue ?? []);
  const progressDeletes = dropAllProgress(included.map(({ job }) => job));
  const workers = new Map(included.map(({ item }) => [getWorkerId(item), item.worker.registration]));
  const write = joinWrites([
    { compares: [...workers.values()].map(registered), ops: progressDeletes },
    ...ended.map((candidate) => candidate.write),
    // A replica that has claimed jobs watches the rules of the queues.
    local !== undefined && cached.size > 0 ? local.limits.freed(queues) : await readFreedStep(etcd, queues, signal),
  ]);
  for (const { claim } of parts) local?.claimCache.delete(claim);
  const result = (await local?.join(write)) ?? (await channel.write(write, { signal, retryUntilKnown: true }));
  if (!result.ok) {
    for (const { item } of included) item.tries += 1;
    return [...included.map(({ item }) => item), ...deferred];
  }
  for (const [index, { claim }] of parts.entries()) {
    const hit = cached.get(claim.key);
    const rest = ended[index]?.rest ?? [];
    if (hit !== undefined && rest.length > 0) local?.claimCache.set(keepJobs(hit, rest, result.revision));
  }
  for (const { item } of included) local?.onEnded(item.worker, item.jobId, item.fence);
  // Another replica's clock may have set the claim time, so the duration can be negative.
  for (const [index, { claim }] of parts.entries())
    for (const phase of ended[index]?.phases ?? [])
      if (phase !== null) deps.metrics.finished(phase, Math.max(0, endedAtMs - claim.claimedAtMs));
  for (const { item } of included) item.resolve();
  return deferred;
};

/**
 * Matches each outcome to a claim, by worker, fencing token and job ID. An outcome is postponed to a later transaction
 * if it is the second one for its job.
 */
const matchClaims = (claims: readonly FoundClaim[], batch: readonly PendingOutcome[]) => {
  const heldJobs = new Map<string, ReadonlySet<string>>(
    claims.map(
      (claim) => [`${claim.worker} ${getFencingToken(claim)}`, new Set(claim.jobs.map(({ id }) => id))] as const,
    ),
  );
  const found = new Map<string, PendingOutcome>();
  const missing: PendingOutcome[] = [];
  const postponed: PendingOutcome[] = [];
  for (const item of batch) {
    if (!heldJobs.get(`${getWorkerId(item)} ${item.fence}`)?.has(item.jobId)) missing.push(item);
    else if (found.has(item.jobId)) postponed.push(item);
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
  const missing = ids.filter((id) => !jobs.has(id));
  const evicted = await findEvicted(etcd, missing, signal);
  for (const outcome of outcomes) {
    if (evicted.has(outcome.jobId)) outcome.reject(jobEvictedError(outcome.jobId));
    else settleFromHistory(outcome, jobs.get(outcome.jobId));
  }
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
