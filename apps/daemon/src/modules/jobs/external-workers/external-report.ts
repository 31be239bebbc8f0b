/**
 * Stores the progress and log lines that external workers report for running jobs. Each report is one transaction,
 * which compares the worker's registration and claim.
 */
import type { ReportProgressInput } from '@quorate/core/api/workers';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Buckets } from '../store/expiry-buckets';
import type { Lane } from '../store/lane';
import { EMPTY_LOG, planAppend } from '../store/log-plan';
import { readLogTail } from '../store/log-store';
import { putProgress, readProgress } from '../store/progress-store';
import { type FoundClaim, getFencingToken, type JobsEtcd, readClaims, registered } from '../store/worker-store';
import { createPendingLines, PENDING_MAX_BYTES } from '../worker/log-buffer';
import type { ExternalWorker } from './external-registry';

/** The maximum number of tries. A write conflicts if another request changes the worker's claim or the job's log. */
const MAX_TRIES = 20;

export type ExternalReportDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Pick<Clock, 'now'>;
  readonly buckets: Buckets;
  readonly withLane: <T>(work: (lane: Lane) => Promise<T>) => Promise<T>;
};

/**
 * Creates the handler for progress reports. The handler throws AppError `JOB_LEASE_LOST` if the worker does not hold
 * the job with the given fencing token.
 */
export const createExternalReport = ({ etcd, clock, buckets, withLane }: ExternalReportDeps) => {
  const writeOnce = async (
    worker: ExternalWorker,
    input: ReportProgressInput,
    signal: AbortSignal,
  ): Promise<boolean> => {
    const { jobId: id, percent, message, lines } = input;
    const { registration } = worker;
    const claim = requireClaim((await readClaims(etcd, { worker: registration.id }, signal)).claims, input);
    const attempt = claim.jobs.find((job) => job.id === id)?.attempt ?? 1;
    const hasProgress = percent !== undefined || message !== undefined;
    const before = hasProgress ? (await readProgress(etcd, [id], signal)).get(id) : undefined;
    const progress = {
      percent: percent === undefined ? (before?.percent ?? null) : percent,
      words: message ?? before?.words ?? '',
    };
    const { lease } = await buckets('log', clock.now(), signal);
    // Apply the same limits as for built-in handlers. If a report has too many lines, only the last lines are kept.
    const pending = createPendingLines();
    for (const { stream, text } of lines) pending.push({ atMs: clock.now(), stream, text });
    const { lines: logLines, lost } = pending.take(PENDING_MAX_BYTES, clock.now());
    const log =
      logLines.length === 0
        ? null
        : planAppend(await readTail(id, signal), { id, attempt, lines: logLines, lost, lease });
    const ops = [...(log?.ops ?? []), ...(hasProgress ? [putProgress(registration, id, progress)] : [])];
    if (ops.length === 0) return true;
    const claimUnchanged = { kind: 'mod-revision' as const, key: claim.key, equals: claim.modRevision };
    const write = { compares: [registered(registration), claimUnchanged, ...(log?.compares ?? [])], ops, counts: [] };
    return (await withLane((lane) => lane.write(write, { signal, retryUntilKnown: false }))).ok;
  };

  const readTail = async (id: string, signal: AbortSignal) => (await readLogTail(etcd, id, signal)) ?? EMPTY_LOG;

  return async (worker: ExternalWorker, input: ReportProgressInput, signal: AbortSignal): Promise<void> => {
    for (let tries = 0; tries < MAX_TRIES; tries += 1) if (await writeOnce(worker, input, signal)) return;
    throw new AppError('CONFLICT', {
      message: `could not save the progress of job ${input.jobId} because of repeated concurrent changes`,
    });
  };
};

const requireClaim = (claims: readonly FoundClaim[], { id, jobId, fence }: ReportProgressInput): FoundClaim => {
  const claim = claims.find(
    (candidate) => getFencingToken(candidate) === fence && candidate.jobs.some((job) => job.id === jobId),
  );
  if (claim !== undefined) return claim;
  throw new AppError('JOB_LEASE_LOST', {
    message: `worker ${id} does not hold job ${jobId} with fencing token ${fence}`,
    data: { jobId, fence },
  });
};
