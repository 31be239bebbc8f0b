/** Serves the sync request, with which an external worker renews its lease, reports on many jobs and claims more. */
import type { AssignedJob, JobReport, SyncWorkerInput, SyncWorkerOutput } from '@quorate/core/api/workers';
import { type AppError, isAppError } from '@quorate/core/errors/app-error';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import type { Clock } from '@quorate/kit/clock';
import type { ExternalOutcomeWriter } from '../lifecycle/external-outcome-writer';
import type { JobsEngine } from '../queue/engine';
import { toItemError } from '../queue/item-results';
import type { SpaceCheck } from '../queue/space-check';
import { readCancelRequests } from '../store/changes-store';
import type { ExternalRegistry, ExternalWorker } from '../store/external-registry';
import { estimateJsonBytes } from '../store/job-bytes';
import { type JobsEtcd, readClaims } from '../store/worker-store';
import { CHECK_VALID_SECONDS, type ClaimTurns } from './claim-turns';
import type { ClaimedAttempt, ClaimResponse, createExternalClaim } from './external-claim';
import { checkResultSize, rejectBuiltInKinds } from './external-input';
import { type createExternalReport, hasProgress } from './external-report';

type SyncDeps = {
  readonly etcd: JobsEtcd;
  readonly engine: Pick<JobsEngine, 'queueCache' | 'kinds' | 'dependents'>;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly registry: ExternalRegistry;
  readonly turns: Pick<ClaimTurns, 'findChecked' | 'recordCheck'>;
  readonly admitOutput: SpaceCheck['admitOutput'];
  readonly outcomeWriter: ExternalOutcomeWriter;
  readonly report: ReturnType<typeof createExternalReport>;
  readonly claim: ReturnType<typeof createExternalClaim>;
};
/** `signal` aborts when the caller disconnects, and `closing` when the replica shuts down. */
export type RequestSignals = { readonly signal: AbortSignal; readonly closing: AbortSignal };

/**
 * The longest wait of a request while one of the worker's jobs has a cancel request. The replica cannot tell whether
 * the worker already knows, and an immediate response would make the worker poll without a pause.
 */
const CANCELLED_WAIT_SECONDS = 1;

/**
 * Serves one sync request.
 *
 * @throws AppError `WORKER_UNKNOWN`, `INVALID_INPUT` or an etcd error. Some reports may then have been stored and some
 *   jobs claimed. The worker sends all reports again, and `holding` recovers the jobs.
 */
export const syncWorker = async (
  deps: SyncDeps,
  { id, turn, reports, claim }: SyncWorkerInput,
  { signal, closing }: RequestSignals,
): Promise<SyncWorkerOutput> => {
  const { registry, engine, turns } = deps;
  if (claim !== undefined) rejectBuiltInKinds(claim.kinds, engine.kinds);
  const arrivedAtMs = deps.clock.monotonic();
  const checked = turns.findChecked(id, turn);
  const worker = checked ?? (await registry.find(id, signal));
  // The claim does not wait for the reports, because a busy worker is limited by the round trip of this request.
  const [claimed, rejected] = await Promise.all([
    claim === undefined ? null : claimJobs(deps, { worker, turn, claim, reports }, { signal, closing }),
    storeReports(deps, { worker, reports }, signal),
    checked ?? registry.renew(worker, signal).then(() => turns.recordCheck(worker, arrivedAtMs)),
  ]);
  return {
    jobs: claimed?.jobs.map(toAssignedJob) ?? [],
    ...(claimed && { turn: claimed.turn }),
    rejected: [...rejected].map(([jobId, error]) => ({ jobId, error: toItemError(error) })),
    leaseSeconds: worker.leaseSeconds - (checked === null ? 0 : CHECK_VALID_SECONDS),
    // A request with a claim is frequent, so it uses the cache.
    cancelled:
      claim === undefined
        ? await readCancelledJobs(deps.etcd, id, signal)
        : claim.holding.filter((jobId) => engine.queueCache.cancelRequests().has(jobId)),
  };
};

type SyncClaim = Pick<SyncWorkerInput, 'turn' | 'reports'> & {
  readonly worker: ExternalWorker;
  readonly claim: NonNullable<SyncWorkerInput['claim']>;
};

const claimJobs = (
  deps: SyncDeps,
  { worker, turn, claim, reports }: SyncClaim,
  signals: RequestSignals,
): Promise<ClaimResponse> => {
  const { engine } = deps;
  const hasCancelledJob = claim.holding.some((jobId) => engine.queueCache.cancelRequests().has(jobId));
  const wait = hasCancelledJob ? Math.min(claim.wait, CANCELLED_WAIT_SECONDS) : claim.wait;
  const input = {
    ...claim,
    id: worker.registration.id,
    wait: reports.length === 0 ? wait : 0,
    // The reported jobs may still be in the worker's claims, and must not be delivered again.
    holding: [...claim.holding, ...reports.map(({ jobId }) => jobId)],
  };
  const shouldReturn = detectNewCancelRequest(engine, claim.holding);
  return deps.claim({ ...signals, input, worker, shouldReturn, keepsCredit: turn !== undefined });
};

/** Returns the IDs of a worker's jobs that have a cancel request. */
export const readCancelledJobs = async (etcd: JobsEtcd, worker: string, signal: AbortSignal): Promise<string[]> => {
  const { claims } = await readClaims(etcd, { worker }, signal);
  const ids = claims.flatMap(({ jobs }) => jobs.map((job) => job.id));
  return ids.length === 0 ? [] : [...(await readCancelRequests(etcd, ids, signal))];
};

/** Returns a function that is true once one of the jobs has a cancel request that it does not have now. */
const detectNewCancelRequest = ({ queueCache }: SyncDeps['engine'], ids: readonly string[]): (() => boolean) => {
  const uncancelled = ids.filter((id) => !queueCache.cancelRequests().has(id));
  return () => queueCache.cancelRequests().size > 0 && uncancelled.some((id) => queueCache.cancelRequests().has(id));
};

/** Stores progress and log lines, and then the outcomes. Returns the errors of the rejected reports, by job ID. */
const storeReports = async (
  { etcd, engine, outcomeWriter, admitOutput, report: storeProgress }: SyncDeps,
  { worker, reports }: { readonly worker: ExternalWorker; readonly reports: readonly JobReport[] },
  signal: AbortSignal,
): Promise<ReadonlyMap<string, AppError>> => {
  const updates = reports.filter(
    (report) => report.lines.length > 0 || (report.outcome === undefined && hasProgress(report)),
  );
  const rejected = await storeProgress(worker, updates, signal);
  // Outcomes wait for space, but are stored even if they do not fit, because their jobs would otherwise run again.
  const resultBytes = reports.reduce((sum, { result }) => sum + estimateJsonBytes(result ?? undefined), 0);
  await admitOutput(resultBytes, signal);
  const finished = reports.filter(({ outcome }) => outcome !== undefined);
  const failedIds = finished.flatMap(({ outcome, jobId }) => (outcome === 'failed' ? [jobId] : []));
  const cancelled = new Set(failedIds.length === 0 ? [] : await readCancelRequests(etcd, failedIds, signal));
  const storeOutcome = (report: JobReport): Promise<void> => {
    const { jobId, fence } = report;
    // The log lines of a resent report are rejected, although its outcome was stored. Only the outcome counts.
    rejected.delete(jobId);
    let end = toAttemptEnd(report, cancelled.has(jobId));
    const sizeError = checkResultSize(end);
    // The job must end, or it would be returned to the worker and produce the same result again.
    if (sizeError !== null) {
      const { code, message, hint } = sizeError;
      end = { kind: 'failed', error: { code, message, hint }, isFinal: true };
      rejected.set(jobId, sizeError);
    }
    return outcomeWriter.end({ worker, jobId, fence, end }).catch((error: unknown) => {
      if (!isAppError(error, 'JOB_LEASE_LOST')) throw error;
      rejected.set(jobId, error);
    });
  };
  await Promise.all(finished.map(storeOutcome));
  if (finished.length > 0) engine.dependents.notifyFinished(finished.map(({ jobId }) => jobId));
  return rejected;
};

const toAttemptEnd = ({ outcome, result = null, error, isFinal }: JobReport, isCancelled: boolean): AttemptEnd => {
  if (error !== undefined) return isCancelled ? { kind: 'cancelled', error } : { kind: 'failed', error, isFinal };
  return outcome === 'succeeded' ? { kind: 'succeeded', result } : { kind: 'released' };
};

const toAssignedJob = ({ id, attempt, fence, record, payload }: ClaimedAttempt): AssignedJob => ({
  id,
  kind: record.kind,
  queue: record.queue,
  payload,
  attempt,
  fence,
  timeoutMs: record.timeoutMs ?? null,
});
