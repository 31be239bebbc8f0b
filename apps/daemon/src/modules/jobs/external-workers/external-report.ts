/**
 * Stores the progress and log lines that external workers report for running jobs. The reports of one request share
 * transactions, which compare the worker's registration and claims.
 */
import type { ReportProgressInput } from '@quorate/core/api/workers';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { SpaceCheck } from '../queue/space-check';
import type { ExternalWorker } from '../store/external-registry';
import { EMPTY_LOG, planAppend, sizeOfLine } from '../store/log-plan';
import { readLogTail } from '../store/log-store';
import { type Progress, putProgress, readProgress } from '../store/progress-store';
import { joinWrites, unchanged } from '../store/records';
import { type FoundClaim, type JobsEtcd, mapJobsToClaims, readClaims, registered } from '../store/worker-store';
import { type QueueWrite, WRITE_BYTES_MAX, WRITE_OPS_MAX, type WriteChannel } from '../store/write-channel';
import { createPendingLines, PENDING_MAX_BYTES } from '../worker/log-buffer';

/** The maximum number of conflicts. A write conflicts if another request changes the worker's claim or a job's log. */
const MAX_CONFLICTS = 20;
/** The maximum number of reports that one transaction considers. */
const MAX_REPORTS_PER_WRITE = 100;

export type ExternalReportDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Pick<Clock, 'now'>;
  readonly admitOutput: SpaceCheck['admitOutput'];
  readonly withChannel: <T>(work: (channel: WriteChannel) => Promise<T>) => Promise<T>;
};
type Report = Omit<ReportProgressInput, 'id'>;
type HeldReport = { readonly report: Report; readonly claim: FoundClaim; readonly attempt: number };
type PlannedReport = HeldReport & QueueWrite;

/** Returns true if a report changes the progress of its job. */
export const hasProgress = ({ percent, message }: Report): boolean => percent !== undefined || message !== undefined;

/**
 * Creates the handler for progress reports, with at most one report per job. The handler returns the error
 * `JOB_LEASE_LOST` for each job that the worker does not hold with the given fencing token, by job ID.
 */
export const createExternalReport =
  (deps: ExternalReportDeps) =>
  async (worker: ExternalWorker, reports: readonly Report[], signal: AbortSignal): Promise<Map<string, AppError>> => {
    const { registration } = worker;
    const rejected = new Map<string, AppError>();
    let remaining = reports;
    for (let conflicts = 0; remaining.length > 0;) {
      const claims = mapJobsToClaims((await readClaims(deps.etcd, { worker: registration.id }, signal)).claims);
      const held: HeldReport[] = [];
      for (const report of remaining) {
        const found = claims.get(report.jobId);
        if (found?.fence === report.fence) held.push({ ...found, report });
        else rejected.set(report.jobId, notHeldError(registration.id, report));
      }
      const planned = takeWithinLimits(
        await planReports(deps, { worker, held: held.slice(0, MAX_REPORTS_PER_WRITE) }, signal),
      );
      const claimsUnchanged = [...new Set(planned.map(({ claim }) => claim))].map(unchanged);
      const write = joinWrites([{ compares: [registered(registration), ...claimsUnchanged] }, ...planned]);
      const isWritten =
        write.ops.length === 0 ||
        (await deps.withChannel((channel) => channel.write(write, { signal, retryUntilKnown: false }))).ok;
      remaining = held.slice(isWritten ? planned.length : 0).map(({ report }) => report);
      if (!isWritten && ++conflicts >= MAX_CONFLICTS)
        throw new AppError('CONFLICT', {
          message: `could not save the progress of job ${remaining[0]?.jobId} because of repeated concurrent changes`,
        });
    }
    return rejected;
  };

const planReports = async (
  { etcd, clock, admitOutput }: ExternalReportDeps,
  { worker, held }: { readonly worker: ExternalWorker; readonly held: readonly HeldReport[] },
  signal: AbortSignal,
): Promise<readonly PlannedReport[]> => {
  const ids = held.flatMap(({ report }) => (hasProgress(report) ? [report.jobId] : []));
  const stored = await readProgress(etcd, ids, signal);
  const lineBytes = held.flatMap(({ report }) => report.lines).reduce((sum, { text }) => sum + sizeOfLine(text), 0);
  const hasSpace = await admitOutput(lineBytes, signal);
  const plan = async (entry: HeldReport): Promise<PlannedReport> => {
    const { report, attempt } = entry;
    const id = report.jobId;
    // Apply the same limits as for built-in handlers. If a report has too many lines, only the last lines are kept.
    const pending = createPendingLines();
    if (hasSpace) for (const { stream, text } of report.lines) pending.push({ atMs: clock.now(), stream, text });
    else pending.lose(report.lines.length);
    const { lines, lost } = pending.take(PENDING_MAX_BYTES, clock.now());
    const tail = lines.length === 0 ? null : await readLogTail(etcd, id, signal);
    const { compares, ops, counts } = planAppend(tail ?? EMPTY_LOG, { id, attempt, lines, lost });
    const progress = hasProgress(report) ? [putProgress(worker.registration, id, merge(stored.get(id), report))] : [];
    return { ...entry, compares, counts, ops: [...ops, ...progress] };
  };
  return Promise.all(held.map(plan));
};

const merge = (before: Progress | undefined, { percent, message }: Report): Progress => ({
  percent: percent === undefined ? (before?.percent ?? null) : percent,
  message: message ?? before?.message ?? '',
});

/** Returns the leading reports that fit in one transaction, and at least one. */
const takeWithinLimits = (planned: readonly PlannedReport[]): readonly PlannedReport[] => {
  const claims = new Set<FoundClaim>();
  const used = { compares: 0, ops: 0, bytes: 0 };
  const firstOverLimit = planned.findIndex(({ claim, compares, ops, counts }) => {
    claims.add(claim);
    used.compares += compares.length;
    used.ops += ops.length + counts.length;
    for (const op of ops) if (op.kind === 'put') used.bytes += op.value.length;
    return Math.max(used.ops, used.compares + claims.size) > WRITE_OPS_MAX || used.bytes > WRITE_BYTES_MAX;
  });
  return firstOverLimit < 0 ? planned : planned.slice(0, Math.max(1, firstOverLimit));
};

const notHeldError = (worker: string, { jobId, fence }: Report): AppError =>
  new AppError('JOB_LEASE_LOST', {
    message: `worker ${worker} does not hold job ${jobId} with fencing token ${fence}`,
    data: { jobId, fence },
  });
