/**
 * Computes a job's next phase and record when an attempt ends. The functions are pure, and the job store writes the
 * result in one transaction.
 */
import type { z } from 'zod';
import { type AttemptRecord, changeJob, type JobRecord } from './job-record';
import { type JobEvent, nextJobPhase } from './phase';
import { retryDelayMs } from './retry';

/** A job is quarantined after losing this many workers in a row, because it may be crashing them. */
export const MAX_LOST_WORKERS = 3;
const HISTORY_LIMIT = 10;
const MESSAGE_LIMIT = 2_000;
const HINT_LIMIT = 1_000;

type Json = z.infer<ReturnType<typeof z.json>>;
type Failure = { readonly code: string; readonly message: string; readonly hint?: string | undefined };

export type AttemptEnd =
  | { readonly kind: 'succeeded'; readonly result: Json }
  /**
   * `isFinal` means that a retry cannot succeed. `retryAfterMs` is the minimum delay that a remote server asked for.
   */
  | { readonly kind: 'failed'; readonly error: Failure; readonly isFinal: boolean; readonly retryAfterMs?: number }
  | { readonly kind: 'cancelled'; readonly error: Failure }
  | { readonly kind: 'released' }
  /** `wasClusterAway` means that the lease expired during a cluster outage, which is not the job's fault. */
  | { readonly kind: 'worker-lost'; readonly wasClusterAway: boolean };

export type Attempt = {
  readonly number: number;
  readonly replica: string;
  readonly worker: string;
  readonly startedAtMs: number;
  readonly fence?: string;
};

/** The job's next phase, and the `record` to store for that phase. */
export type EndedJob =
  | { readonly phase: 'succeeded' | 'failed' | 'cancelled'; readonly record: JobRecord; readonly result: Json }
  | { readonly phase: 'retrying'; readonly record: JobRecord; readonly dueAtMs: number }
  | { readonly phase: 'queued' | 'quarantined'; readonly record: JobRecord };

/** An attempt, with the way and the time it ended. */
export type FinishedAttempt = { readonly attempt: Attempt; readonly end: AttemptEnd; readonly nowMs: number };

/**
 * Returns the phase and record of a job after one of its attempts has ended.
 *
 * @param random - A random number in [0, 1), used as jitter for the retry delay.
 */
export const endAttempt = (job: JobRecord, finished: FinishedAttempt, random: number): EndedJob => {
  const { attempt, end, nowMs } = finished;
  const backoffMs = end.kind === 'failed' && !end.isFinal ? retryDelayMs(job.retry, attempt.number, random) : null;
  const delayMs = end.kind === 'failed' && backoffMs !== null ? Math.max(backoffMs, end.retryAfterMs ?? 0) : null;
  const lost = end.kind === 'worker-lost' ? (job.lost ?? 0) + (end.wasClusterAway ? 0 : 1) : 0;
  const phase = nextJobPhase('running', toJobEvent(end, { delayMs, lost }));
  const updated = withAttempt(job, finished);
  const record = lost > 0 ? { ...updated, lost } : updated;
  switch (phase) {
    case 'succeeded':
    case 'failed':
    case 'cancelled':
      return { phase, record, result: end.kind === 'succeeded' ? end.result : null };
    case 'retrying':
      return { phase, record: { ...record, runAtMs: nowMs + (delayMs ?? 0) }, dueAtMs: nowMs + (delayMs ?? 0) };
    case 'quarantined':
      return { phase, record };
    default:
      return { phase: 'queued', record };
  }
};

const toJobEvent = (end: AttemptEnd, { delayMs, lost }: { delayMs: number | null; lost: number }): JobEvent => {
  switch (end.kind) {
    case 'succeeded':
      return 'succeed';
    case 'failed':
      return delayMs === null ? 'give-up' : 'fail';
    case 'cancelled':
      return 'cancel';
    case 'released':
      return 'release';
    case 'worker-lost':
      return lost >= MAX_LOST_WORKERS ? 'quarantine' : 'lose-worker';
  }
};

/** Returns false if the attempt ended through no fault of the job or its worker, so that it does not use up a retry. */
const isCounted = (end: AttemptEnd): boolean =>
  end.kind !== 'released' && !(end.kind === 'worker-lost' && end.wasClusterAway);

/**
 * Returns the job with the attempt added to its history. The previous error, lost-worker count and retry time are
 * cleared.
 */
const withAttempt = (job: JobRecord, { attempt, end, nowMs }: FinishedAttempt): JobRecord => {
  const { number, replica, worker, startedAtMs, fence } = attempt;
  const error = toAttemptError(end);
  const entry: AttemptRecord = {
    number,
    replica,
    worker,
    startedAtMs,
    endedAtMs: nowMs,
    outcome: end.kind,
    error,
    fence,
  };
  return changeJob(job, {
    attempts: isCounted(end) ? number : job.attempts,
    history: job.history === undefined ? [entry] : [...job.history, entry].slice(-HISTORY_LIMIT),
    error: error ?? undefined,
    lost: undefined,
    runAtMs: undefined,
  });
};

const toAttemptError = (end: AttemptEnd): Failure | null => {
  if (end.kind === 'worker-lost')
    return {
      code: 'WORKER_LOST',
      message: `the worker's lease expired while ${end.wasClusterAway ? 'the cluster was unavailable' : 'it was running this job'}`,
    };
  if (end.kind !== 'failed' && end.kind !== 'cancelled') return null;
  const { code, message, hint } = end.error;
  return { code, message: message.slice(0, MESSAGE_LIMIT), ...(hint ? { hint: hint.slice(0, HINT_LIMIT) } : {}) };
};
