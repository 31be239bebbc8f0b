/**
 * Runs one attempt of a job that `worker.ts` has claimed: calls the handler, sends its progress and logs, and reports
 * the outcome.
 */
import type { ClaimedJob } from '@quorate/core/api/workers';
import { isAppError } from '@quorate/core/errors/app-error';
import { toClientError } from './client-error';
import type { ClientPorts } from './ports';
import type { WorkerApi, WorkerHandler, WorkerRun } from './worker-api';

/** Progress and log lines are batched for this long. */
const PROGRESS_INTERVAL_MS = 250;
const RETRY_DELAY_MS = 1_000;
const MAX_LINES_PER_REQUEST = 200;
const MAX_LINE_CHARS = 4_096;
const MAX_PROGRESS_CHARS = 256;
const MAX_ERROR_CHARS = 2_000;

/** The reasons for which the worker aborts a handler. */
export const ABORT_REASONS = {
  cancelled: new Error('the job was canceled'),
  stopping: new Error('the worker is shutting down'),
  /**
   * The lease may have expired, so another worker may take over the job. A finished result is still reported, until the
   * cluster accepts it or rejects it as too late.
   */
  unreachable: new Error('the worker cannot reach the cluster'),
  lost: new Error('the worker no longer holds the lease for this job'),
} as const;

export type AttemptDeps = {
  readonly api: WorkerApi;
  readonly worker: string;
  readonly handler: WorkerHandler;
  readonly ports: Pick<ClientPorts, 'sleep'>;
  readonly onError: (error: unknown) => void;
  /** Aborts when the worker is no longer registered. */
  readonly lost: AbortSignal;
};

/**
 * Runs a claimed job. Resolves when the cluster has received the outcome, or when the worker no longer holds the job.
 * Never rejects.
 */
export const runAttempt = async (
  deps: AttemptDeps,
  claimed: ClaimedJob,
  controller: AbortController,
): Promise<void> => {
  const reporter = createProgressReporter(deps, claimed, controller);
  const timeout = new Error(`the attempt timed out after ${claimed.timeoutMs} ms`);
  const timer = claimed.timeoutMs === null ? null : setTimeout(() => controller.abort(timeout), claimed.timeoutMs);
  const report = await runHandler(deps, claimed, { controller, timeout, reporter });
  if (timer !== null) clearTimeout(timer);
  await reporter.end();
  await sendOutcome(deps, report);
};

/** The API call that reports an attempt's outcome, or null if the lease was lost and nothing should be reported. */
type OutcomeReport = (() => Promise<unknown>) | null;
type Running = {
  readonly controller: AbortController;
  readonly timeout: Error;
  readonly reporter: Pick<WorkerRun, 'progress' | 'log'>;
};

const runHandler = async (
  { api, worker, handler }: AttemptDeps,
  { job, fence, attempt }: ClaimedJob,
  running: Running,
): Promise<OutcomeReport> => {
  const { signal } = running.controller;
  const attemptRef = { id: worker, jobId: job.id, fence };
  const { progress, log } = running.reporter;
  try {
    const result =
      (await handler(job.payload, { id: job.id, kind: job.kind, attempt, fence, signal, progress, log })) ?? null;
    return signal.reason === ABORT_REASONS.lost ? null : () => api.workers.complete.mutate({ ...attemptRef, result });
  } catch (thrown) {
    if (signal.reason === ABORT_REASONS.lost) return null;
    if (signal.reason === ABORT_REASONS.stopping || signal.reason === ABORT_REASONS.unreachable)
      return () => api.workers.release.mutate(attemptRef);
    const failure = signal.aborted ? signal.reason : thrown;
    const error = {
      code: getFailureCode(failure, running.timeout),
      message: getFailureMessage(failure),
      ...getFailureHint(failure),
    };
    return () => api.workers.fail.mutate({ ...attemptRef, error, isFinal: hasFlag(failure, 'isFinal') });
  }
};

/**
 * Reports the outcome, and retries until the cluster responds. A permanent rejection means that the worker no longer
 * holds the job.
 */
const sendOutcome = async ({ ports, onError, lost }: AttemptDeps, report: OutcomeReport): Promise<void> => {
  while (report !== null && !lost.aborted) {
    try {
      await report();
      return;
    } catch (thrown) {
      onError(thrown);
      if (isPermanentRejection(thrown)) return;
      await ports.sleep(RETRY_DELAY_MS, lost);
    }
  }
};

const PERMANENT_CODES: ReadonlySet<string> = new Set([
  'JOB_LEASE_LOST',
  'WORKER_UNKNOWN',
  'INVALID_INPUT',
  'PAYLOAD_TOO_LARGE',
  'NOT_FOUND',
  'FORBIDDEN',
]);
const isPermanentRejection = (thrown: unknown): boolean => PERMANENT_CODES.has(toClientError(thrown).code);

const getFailureCode = (failure: unknown, timeout: Error): string => {
  if (failure === timeout) return 'TIMEOUT';
  if (failure === ABORT_REASONS.cancelled) return 'CANCELLED';
  if (isAppError(failure)) return failure.code;
  const code = failure instanceof Error && 'code' in failure ? failure.code : null;
  return typeof code === 'string' && code !== '' ? code.slice(0, 64) : 'FAILED';
};
const getFailureMessage = (failure: unknown): string =>
  (failure instanceof Error ? failure.message : String(failure)).slice(0, MAX_ERROR_CHARS);
const MAX_HINT_CHARS = 1_000;
const getFailureHint = (failure: unknown): { hint?: string } =>
  failure instanceof Error && 'hint' in failure && typeof failure.hint === 'string' && failure.hint !== ''
    ? { hint: failure.hint.slice(0, MAX_HINT_CHARS) }
    : {};
const hasFlag = (failure: unknown, name: 'isFinal'): boolean =>
  failure instanceof Error && name in failure && failure[name as keyof Error] === (true as unknown);

type Line = { readonly stream: 'out' | 'err'; readonly text: string };

/**
 * Sends a handler's progress and log lines, one request at a time. Updates that arrive during a request go into the
 * next one.
 */
const createProgressReporter = (deps: AttemptDeps, { job, fence }: ClaimedJob, controller: AbortController) => {
  const { api, worker, ports, onError } = deps;
  let lines: Line[] = [];
  let pendingProgress: { percent?: number | null; message?: string } | null = null;
  let sending: Promise<void> | null = null;
  let isFinished = false;

  const send = async (): Promise<void> => {
    while (lines.length > 0 || (pendingProgress !== null && !isFinished)) {
      const batch = { lines: lines.slice(0, MAX_LINES_PER_REQUEST), ...(isFinished ? {} : pendingProgress) };
      lines = lines.slice(MAX_LINES_PER_REQUEST);
      pendingProgress = null;
      try {
        await api.workers.progress.mutate({ id: worker, jobId: job.id, fence, ...batch });
      } catch (thrown) {
        // A failed progress update never fails the job, but a permanent rejection shows that the worker no longer holds
        // the job.
        onError(thrown);
        if (isPermanentRejection(thrown)) return controller.abort(ABORT_REASONS.lost);
      }
      if (!isFinished) await ports.sleep(PROGRESS_INTERVAL_MS, controller.signal);
    }
  };
  const startSending = (): void => {
    sending ??= send().finally(() => {
      sending = null;
    });
  };
  return {
    progress: (update: { readonly percent?: number | null; readonly message?: string }): void => {
      pendingProgress = {
        ...pendingProgress,
        ...update,
        ...(update.message === undefined ? {} : { message: update.message.slice(0, MAX_PROGRESS_CHARS) }),
      };
      startSending();
    },
    log: (text: string, stream: 'out' | 'err' = 'out'): void => {
      for (const line of text.split('\n')) lines.push({ stream, text: line.slice(0, MAX_LINE_CHARS) });
      startSending();
    },
    /** Sends the remaining log lines before the outcome is reported. */
    end: async (): Promise<void> => {
      isFinished = true;
      if (lines.length > 0) startSending();
      await sending;
    },
  };
};
