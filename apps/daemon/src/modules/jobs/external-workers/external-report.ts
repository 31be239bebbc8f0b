/** What workers from outside tell of their jobs while they run: one transaction for each report, which compares registration and claim. */
import type { ReportProgressInput } from '@quorate/core/api/workers';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Buckets } from '../store/buckets';
import type { Lane } from '../store/lane';
import { EMPTY_LOG, planAppend } from '../store/log-plan';
import { readLogTail } from '../store/log-store';
import { putProgress, readProgress } from '../store/progress-store';
import { type FoundClaim, fenceOf, type JobsEtcd, readClaims, registered } from '../store/worker-store';
import { createPendingLines, PENDING_MAX_BYTES } from '../worker/report-pending';
import type { ExternalWorker } from './external-registry';

/** Tries to write while other answers of the worker change its claims, or another report the log. */
const TRIES = 20;

export type ExternalReportDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Pick<Clock, 'now'>;
  readonly buckets: Buckets;
  readonly withLane: <T>(work: (lane: Lane) => Promise<T>) => Promise<T>;
};

/** Throws JOB_LEASE_LOST when the worker does not hold the job under this fence. */
export const createExternalReport = ({ etcd, clock, buckets, withLane }: ExternalReportDeps) => {
  const writeOnce = async (
    worker: ExternalWorker,
    input: ReportProgressInput,
    signal: AbortSignal,
  ): Promise<boolean> => {
    const { jobId: id, percent, message: words, lines } = input;
    const { registration } = worker;
    const claim = claimOf((await readClaims(etcd, { worker: registration.id }, signal)).claims, input);
    const attempt = claim.jobs.find((job) => job.id === id)?.attempt ?? 1;
    const hasProgress = percent !== undefined || words !== undefined;
    const before = hasProgress ? (await readProgress(etcd, [id], signal)).get(id) : undefined;
    const shown = {
      percent: percent === undefined ? (before?.percent ?? null) : percent,
      words: words ?? before?.words ?? '',
    };
    const { lease } = await buckets('log', clock.now(), signal);
    // Within the bounds of every handler: of too many lines at once the last ones stay.
    const pending = createPendingLines();
    for (const { stream, text } of lines) pending.push({ atMs: clock.now(), stream, text });
    const { lines: said, lost } = pending.take(PENDING_MAX_BYTES, clock.now());
    const log =
      said.length === 0 ? null : planAppend(await tailOf(id, signal), { id, attempt, lines: said, lost, lease });
    const ops = [...(log?.ops ?? []), ...(hasProgress ? [putProgress(registration, id, shown)] : [])];
    if (ops.length === 0) return true;
    const held = { kind: 'mod-revision' as const, key: claim.key, equals: claim.modRevision };
    const write = { compares: [registered(registration), held, ...(log?.compares ?? [])], ops, counts: [] };
    return (await withLane((lane) => lane.write(write, { signal, untilSure: false }))).ok;
  };

  const tailOf = async (id: string, signal: AbortSignal) => (await readLogTail(etcd, id, signal)) ?? EMPTY_LOG;

  return async (worker: ExternalWorker, input: ReportProgressInput, signal: AbortSignal): Promise<void> => {
    for (let tries = 0; tries < TRIES; tries += 1) if (await writeOnce(worker, input, signal)) return;
    throw new AppError('CONFLICT', {
      message: `could not save the progress of job ${input.jobId} because of repeated concurrent changes`,
    });
  };
};

const claimOf = (claims: readonly FoundClaim[], { id, jobId, fence }: ReportProgressInput): FoundClaim => {
  const claim = claims.find((one) => fenceOf(one) === fence && one.jobs.some((job) => job.id === jobId));
  if (claim !== undefined) return claim;
  throw new AppError('JOB_LEASE_LOST', {
    message: `worker ${id} does not hold job ${jobId} with fencing token ${fence}`,
    data: { jobId, fence },
  });
};
