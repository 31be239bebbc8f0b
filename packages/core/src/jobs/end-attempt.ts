/** What an attempt's end makes of a job. Pure: the store writes what comes out, in one transaction. */
import type { z } from 'zod';
import { type AttemptRecord, changeJob, type JobRecord } from './job-record';
import { type JobEvent, nextJobPhase } from './phase';
import { retryDelayMs } from './retry';

/** A job that took this many processes with it, one after the other, is set aside. */
export const LOST_LIMIT = 3;
const HISTORY_LIMIT = 10;
const MESSAGE_LIMIT = 2_000;
const HINT_LIMIT = 1_000;

type Json = z.infer<ReturnType<typeof z.json>>;
type Failure = { readonly code: string; readonly message: string; readonly hint?: string | undefined };

export type AttemptEnd =
  | { readonly kind: 'succeeded'; readonly result: Json }
  /** `isFinal`: another attempt cannot do better. `retryAfterMs`: the minimum delay that a remote server asked for. */
  | { readonly kind: 'failed'; readonly error: Failure; readonly isFinal: boolean; readonly retryAfterMs?: number }
  | { readonly kind: 'cancelled'; readonly error: Failure }
  | { readonly kind: 'handed-back' }
  /** `wasClusterAway`: nobody could be reached, which is not the fault of the job. */
  | { readonly kind: 'worker-lost'; readonly wasClusterAway: boolean };

export type Attempt = {
  readonly number: number;
  readonly replica: string;
  readonly worker: string;
  readonly startedAtMs: number;
  readonly fence?: string;
};

/** Where the job goes; `record` is what is stored there. */
export type EndedJob =
  | { readonly phase: 'succeeded' | 'failed' | 'cancelled'; readonly record: JobRecord; readonly result: Json }
  | { readonly phase: 'retrying'; readonly record: JobRecord; readonly dueAtMs: number }
  | { readonly phase: 'queued' | 'quarantined'; readonly record: JobRecord };

/** One attempt and how it ended. */
export type Ending = { readonly attempt: Attempt; readonly end: AttemptEnd; readonly nowMs: number };

/** `random` in [0, 1) spreads the pause before the next attempt. */
export const endAttempt = (job: JobRecord, ending: Ending, random: number): EndedJob => {
  const { attempt, end, nowMs } = ending;
  const backoffMs = end.kind === 'failed' && !end.isFinal ? retryDelayMs(job.retry, attempt.number, random) : null;
  const delayMs = end.kind === 'failed' && backoffMs !== null ? Math.max(backoffMs, end.retryAfterMs ?? 0) : null;
  const lost = end.kind === 'worker-lost' ? (job.lost ?? 0) + (end.wasClusterAway ? 0 : 1) : 0;
  const phase = nextJobPhase('running', eventOf(end, { delayMs, lost }));
  const tried = withAttempt(job, ending);
  const record = lost > 0 ? { ...tried, lost } : tried;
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

const eventOf = (end: AttemptEnd, { delayMs, lost }: { delayMs: number | null; lost: number }): JobEvent => {
  switch (end.kind) {
    case 'succeeded':
      return 'succeed';
    case 'failed':
      return delayMs === null ? 'give-up' : 'fail';
    case 'cancelled':
      return 'cancel';
    case 'handed-back':
      return 'hand-back';
    case 'worker-lost':
      return lost >= LOST_LIMIT ? 'quarantine' : 'lose-worker';
  }
};

/** An attempt that came to nothing through no fault of the job or its worker does not count. */
const isCounted = (end: AttemptEnd): boolean =>
  end.kind !== 'handed-back' && !(end.kind === 'worker-lost' && end.wasClusterAway);

/** The job with this attempt in its history. What the attempt before this one left is gone. */
const withAttempt = (job: JobRecord, { attempt, end, nowMs }: Ending): JobRecord => {
  const { number, replica, worker, startedAtMs, fence } = attempt;
  const error = errorOf(end);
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

const errorOf = (end: AttemptEnd): Failure | null => {
  if (end.kind === 'worker-lost')
    return {
      code: 'WORKER_LOST',
      message: `the worker's lease expired while ${end.wasClusterAway ? 'the cluster was unavailable' : 'it was running this job'}`,
    };
  if (end.kind !== 'failed' && end.kind !== 'cancelled') return null;
  const { code, message, hint } = end.error;
  return { code, message: message.slice(0, MESSAGE_LIMIT), ...(hint ? { hint: hint.slice(0, HINT_LIMIT) } : {}) };
};
