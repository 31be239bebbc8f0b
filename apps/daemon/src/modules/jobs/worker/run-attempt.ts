/** One attempt of one job: runs the handler and says how it ended. Writes nothing. */

import { JOB_RESULT_MAX_BYTES } from '@quorate/core/api/jobs';
import { AppError, errorChain, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { formatBytes, formatElapsed } from '@quorate/core/text/format';
import { retryAfterMsOf } from '@quorate/kit/retry-after';
import type { AnyJobKind, JobResult, JobRun } from '../job-kind';
import { openVault, type PayloadVault } from '../queue/payload-vault';
import type { AttemptReport, OpenReport, Reporter } from './report';
import type { Stopper } from './stopper';

/** How long a handler may go on after it was told to stop: then its end is recorded although it still runs. */
export const GRACE_MS = 5_000;

/** A job that this worker has claimed. */
export type RunningJob = {
  readonly id: string;
  readonly record: JobRecord;
  readonly number: number;
  /** Revision of the claim. */
  readonly fence: string;
  /** Ends the attempt; the reason is one of `STOP`. */
  readonly stopper: Stopper;
};

/** Why an attempt is ended from outside. */
export const STOP = {
  cancelled: new AppError('CANCELLED', { message: 'the job was canceled' }),
  stopping: new AppError('STOPPING', { message: 'the worker is stopping' }),
  /** The cluster does not answer, and others may take the job over: it is handed back when it was nobody's meanwhile. */
  unsure: new AppError('STOPPING', { message: 'the worker cannot reach the cluster' }),
  lost: new AppError('CANCELLED', { message: 'the worker has lost its lease' }),
} as const;

type RunDeps = { readonly reporter: Reporter; readonly vault?: Pick<PayloadVault, 'open'>; readonly graceMs?: number };

/**
 * Resolves when the handler has ended and all it has said is written: to null when the worker has lost the job, nothing is to be recorded then.
 * What a handler says after that is not heard. Never rejects.
 */
export const runAttempt = async (
  kind: AnyJobKind | undefined,
  job: RunningJob,
  { reporter, vault = openVault, graceMs = GRACE_MS }: RunDeps,
): Promise<AttemptEnd | null> => {
  // Most jobs say nothing: for them nothing is opened.
  let opened: OpenReport | null = null;
  let isOver = false;
  const report = (): AttemptReport => {
    if (isOver) return opened ?? UNHEARD;
    opened ??= reporter.open({ id: job.id, number: job.number, isFirst: job.record.history === undefined });
    return opened;
  };
  const end = await runHandler(kind, job, { report, vault, graceMs });
  isOver = true;
  const written = (opened as OpenReport | null)?.end() ?? null;
  if (written !== null) await written;
  return end;
};

const UNHEARD: AttemptReport = { progress: () => undefined, log: () => undefined };

type Handling = {
  readonly report: () => AttemptReport;
  readonly vault: Pick<PayloadVault, 'open'>;
  readonly graceMs: number;
};

/** Resolves when the handler has ended, or goes on for too long after it was told to. Made for tens of thousands a second. */
const runHandler = (
  kind: AnyJobKind | undefined,
  job: RunningJob,
  { report, vault, graceMs }: Handling,
): Promise<AttemptEnd | null> =>
  new Promise((resolve) => {
    const { stopper, record } = job;
    if (kind === undefined)
      return resolve(
        failed(new AppError('UNSUPPORTED', { message: `this replica has no handler for ${record.kind} jobs` }), false),
      );
    // Told to end before it began: its handler hears nothing of it.
    const told = stopper.reason();
    if (told !== null) return resolve(endOf(told, told));
    const timeoutMs = record.timeoutMs ?? kind.timeoutMs;
    /** Of its time, and once it is told to end, of the grace. */
    let timer =
      timeoutMs === null
        ? null
        : setTimeout(
            () =>
              stopper.abort(
                new AppError('TIMEOUT', { message: `the attempt exceeded its timeout of ${formatElapsed(timeoutMs)}` }),
              ),
            timeoutMs,
          );
    const over = (end: AttemptEnd | null): void => {
      // Also for the collector: a stopper lies on in what a Map has left behind, and would keep all of its job alive.
      stopper.onAbort(null);
      if (timer !== null) clearTimeout(timer);
      resolve(end);
    };
    const fail = (error: unknown): void => over(endOf(stopper.reason(), error));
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
        .run(vault.open(record.kind, record), runOf(job, report))
        .then((result) => over(stopper.reason() === STOP.lost ? null : endWith(result ?? null)), fail);
    } catch (error) {
      fail(error);
    }
  });

const endWith = (result: JobResult): AttemptEnd => {
  try {
    if (result === null || JSON.stringify(result).length <= JOB_RESULT_MAX_BYTES) return { kind: 'succeeded', result };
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
/** One getter for all: a literal with a getter of its own costs as much as the rest of a small job. */
const LAZY_SIGNAL = {
  enumerable: true,
  get(this: { readonly [STOPPER]: Stopper }): AbortSignal {
    return this[STOPPER].signal();
  },
};

const runOf = ({ id, fence, number, stopper }: RunningJob, report: Handling['report']): JobRun => {
  const run: Omit<JobRun, 'signal'> & { [STOPPER]: Stopper } = {
    id,
    fence,
    attempt: number,
    progress: (at) => report().progress(at),
    log: (text, stream) => report().log(text, stream),
    [STOPPER]: stopper,
  };
  return Object.defineProperty(run, 'signal', LAZY_SIGNAL) as typeof run & JobRun;
};

const endOf = (told: Error | null, error: unknown): AttemptEnd | null => {
  if (told === STOP.lost) return null;
  if (told === STOP.stopping || told === STOP.unsure) return { kind: 'handed-back' };
  if (told === STOP.cancelled) {
    const isLeft = isAppError(error, 'TIMEOUT') && error.data.isLeft === true;
    return {
      kind: 'cancelled',
      error: { code: 'CANCELLED', message: isLeft ? error.message : STOP.cancelled.message },
    };
  }
  const reason = toAppError(told ?? error);
  return failed(reason, reason.data.isFinal === true);
};

const failed = (error: AppError, isFinal: boolean): AttemptEnd => ({
  kind: 'failed',
  error: { code: error.code, message: errorChain(error).join(': '), hint: error.hint },
  isFinal,
  retryAfterMs: retryAfterMsOf(error),
});
