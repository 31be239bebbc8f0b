/** Runs one attempt of a job on a built-in worker and returns its outcome. The caller stores the outcome. */

import { JOB_RESULT_MAX_BYTES } from '@quorate/core/api/jobs';
import { AppError, errorChain, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { builtInRule } from '@quorate/core/jobs/built-in-kinds';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import { describeThrown } from '@quorate/core/jobs/job-failure';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { stepsOf } from '@quorate/core/steps/advice';
import { formatBytes, formatElapsed } from '@quorate/core/text/format';
import { getRetryAfterMs } from '@quorate/kit/retry-after';
import type { AnyJobKind, JobResult, JobRun } from '../job-kind';
import { type PayloadVault, plaintextVault } from '../store/payload-vault';
import type { AttemptReport, OpenReport, Reporter } from './report';
import type { Stopper } from './stopper';

/**
 * How long a handler may keep running after it is aborted. After that, the outcome is recorded even though the handler
 * still runs.
 */
export const GRACE_MS = 5_000;
/** The longest delay that `setTimeout` supports, about 25 days. A longer delay would fire immediately. */
const MAX_TIMER_MS = 2 ** 31 - 1;

/** A job that this worker has claimed. */
export type RunningJob = {
  readonly id: string;
  readonly record: JobRecord;
  readonly number: number;
  /** The fencing token of the claim. */
  readonly fence: string;
  /** Aborts the attempt, with one of the `STOP` reasons or a timeout. */
  readonly stopper: Stopper;
};

/** The reasons for which a worker aborts an attempt. */
export const STOP = {
  cancelled: new AppError('CANCELLED', { message: 'the job was canceled' }),
  stopping: new AppError('STOPPING', { message: 'the worker is stopping' }),
  /**
   * The cluster is unreachable and the lease may have expired. The job is released later if the lease is still valid.
   */
  disconnected: new AppError('STOPPING', { message: 'the worker cannot reach the cluster' }),
  /** This code tells a node to continue a named operation, to which the next attempt attaches. */
  lost: new AppError('JOB_LEASE_LOST', { message: 'the worker has missed its heartbeats' }),
} as const;

type RunDeps = {
  readonly reporter: Reporter;
  readonly vault?: Pick<PayloadVault, 'decrypt'>;
  readonly graceMs?: number;
};

/**
 * Runs the handler and resolves after it has ended and its log is written. Later reports from the handler are ignored.
 * Returns null if the worker has lost the job, in which case nothing may be recorded. Never rejects.
 */
export const runAttempt = async (
  kind: AnyJobKind | undefined,
  job: RunningJob,
  { reporter, vault = plaintextVault, graceMs = GRACE_MS }: RunDeps,
): Promise<AttemptEnd | null> => {
  // Most jobs report nothing, so the report is opened lazily.
  let opened: OpenReport | null = null;
  let isFinished = false;
  const report = (): AttemptReport => {
    if (isFinished) return opened ?? NOOP_REPORT;
    opened ??= reporter.open({
      id: job.id,
      number: job.number,
      isFirst: job.record.history === undefined,
      isUserJob: builtInRule(job.record.kind)?.queue === undefined,
    });
    return opened;
  };
  const end = await runHandler(kind, job, { report, vault, graceMs });
  isFinished = true;
  const written = (opened as OpenReport | null)?.end() ?? null;
  if (written !== null) await written;
  return end;
};

const NOOP_REPORT: AttemptReport = { progress: () => undefined, log: () => undefined };

type HandlerDeps = {
  readonly report: () => AttemptReport;
  readonly vault: Pick<PayloadVault, 'decrypt'>;
  readonly graceMs: number;
};

/**
 * Resolves when the handler ends or exceeds the grace period after an abort. This code runs tens of thousands of times
 * per second.
 */
const runHandler = (
  kind: AnyJobKind | undefined,
  job: RunningJob,
  { report, vault, graceMs }: HandlerDeps,
): Promise<AttemptEnd | null> =>
  new Promise((resolve) => {
    const { stopper, record } = job;
    if (kind === undefined)
      return resolve(
        failed(new AppError('UNSUPPORTED', { message: `this host has no handler for ${record.kind} jobs` }), false),
      );
    // If the attempt was aborted before it started, do not call the handler.
    const abortReason = stopper.reason();
    if (abortReason !== null) return resolve(errorToOutcome(abortReason, abortReason));
    const timeoutMs = record.timeoutMs ?? kind.timeoutMs;
    /** The timer for the timeout, and after an abort for the grace period. */
    let timer =
      timeoutMs === null
        ? null
        : setTimeout(
            () =>
              stopper.abort(
                new AppError('TIMEOUT', { message: `the attempt exceeded its timeout of ${formatElapsed(timeoutMs)}` }),
              ),
            Math.min(timeoutMs, MAX_TIMER_MS),
          );
    const finish = (end: AttemptEnd | null): void => {
      // Removing the listener also helps garbage collection. A Map can retain a deleted stopper for a while, and the
      // listener would keep the whole job alive.
      stopper.onAbort(null);
      if (timer !== null) clearTimeout(timer);
      resolve(end);
    };
    const fail = (error: unknown): void => finish(errorToOutcome(stopper.reason(), error));
    stopper.onAbort(() => {
      const reason = stopper.reason();
      if (reason !== STOP.lost) report().log(`stopping the attempt: ${errorChain(reason).join(': ')}`, 'note');
      if (timer !== null) clearTimeout(timer);
      timer = setTimeout(() => {
        report().log(`abandoning the job handler, which did not stop within ${formatElapsed(graceMs)}`, 'note');
        fail(
          new AppError('TIMEOUT', {
            message: `${reason?.message ?? 'the attempt was stopped'}; the job handler did not stop within ${formatElapsed(graceMs)}`,
            data: { isLeft: true },
          }),
        );
      }, graceMs);
    });
    try {
      kind
        .run(vault.decrypt(record.kind, record), createJobRun(job, report))
        .then((result) => finish(stopper.reason() === STOP.lost ? null : resultToOutcome(result ?? null)), fail);
    } catch (error) {
      fail(error);
    }
  });

const resultToOutcome = (result: JobResult): AttemptEnd => {
  try {
    if (result === null || Buffer.byteLength(JSON.stringify(result)) <= JOB_RESULT_MAX_BYTES)
      return { kind: 'succeeded', result };
    return failed(
      new AppError('PAYLOAD_TOO_LARGE', {
        message: `the job result exceeds the limit of ${formatBytes(JOB_RESULT_MAX_BYTES)}`,
      }),
      true,
    );
  } catch (error) {
    return failed(toAppError(error), false);
  }
};

const STOPPER = Symbol('stopper');
/**
 * A property descriptor that all runs share. An object literal with its own getter costs as much as the rest of a small
 * job.
 */
const LAZY_SIGNAL = {
  enumerable: true,
  get(this: { readonly [STOPPER]: Stopper }): AbortSignal {
    return this[STOPPER].signal();
  },
};

const createJobRun = ({ id, fence, number, stopper }: RunningJob, report: HandlerDeps['report']): JobRun => {
  const run: Omit<JobRun, 'signal'> & { [STOPPER]: Stopper } = {
    id,
    fence,
    attempt: number,
    progress: (progress) => report().progress(progress),
    log: (text, stream) => report().log(text, stream),
    [STOPPER]: stopper,
  };
  return Object.defineProperty(run, 'signal', LAZY_SIGNAL) as typeof run & JobRun;
};

const errorToOutcome = (abortReason: Error | null, error: unknown): AttemptEnd | null => {
  if (abortReason === STOP.lost) return null;
  if (abortReason === STOP.stopping || abortReason === STOP.disconnected) return { kind: 'released' };
  if (abortReason === STOP.cancelled) {
    const isAbandoned = isAppError(error, 'TIMEOUT') && error.data.isLeft === true;
    return {
      kind: 'cancelled',
      error: { code: 'CANCELLED', message: isAbandoned ? error.message : STOP.cancelled.message },
    };
  }
  const reason = toAppError(abortReason ?? error);
  return failed(reason, reason.data.isFinal === true);
};

/** The message includes the causes. Only an unexpected error has a stack trace, because the others are not bugs. */
const failed = (error: AppError, isFinal: boolean): AttemptEnd => {
  const { code, hint } = error;
  const details = code === 'INTERNAL' ? describeThrown(error.cause ?? error) : {};
  return {
    kind: 'failed',
    error: { ...details, code, message: errorChain(error).join(': '), hint, ...stepsOf(error) },
    isFinal,
    retryAfterMs: getRetryAfterMs(error),
    ...(error.data['mustContinue'] === true && { mustContinue: true }),
  };
};
