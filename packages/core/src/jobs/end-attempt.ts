/**
 * Computes a job's next phase and record when an attempt ends. The functions are pure, and the job store writes the
 * result in one transaction.
 */
import type * as z from 'zod';
import { hasCommitPoint } from './commit-points';
import { type JobFailure, toStoredFailure } from './job-failure';
import { type AttemptRecord, changeJob, type JobRecord } from './job-record';
import { type JobEvent, nextJobPhase } from './phase';
import { retryDelayMs } from './retry';

/** A job is quarantined after losing this many workers in a row, because it may be crashing them. */
export const MAX_LOST_WORKERS = 3;
/** A job with a commit point is never quarantined, because it must finish or be undone. It waits this long instead. */
const LOST_WORKERS_DELAY_MS = 60_000;
/** The delay between the attempts that exceed the limit of the retry policy. */
const DELAY_AFTER_LIMIT_MS = 15_000;
const HISTORY_LIMIT = 10;
/** Only this many of the latest attempts keep their causes and stack trace, which bounds the size of a record. */
const DETAILED_ATTEMPTS = 3;

type Json = z.infer<ReturnType<typeof z.json>>;

export type AttemptEnd =
  | { readonly kind: 'succeeded'; readonly result: Json }
  /**
   * `isFinal` means that a retry cannot succeed. `retryAfterMs` is the minimum delay that a remote server asked for.
   * `mustContinue` overrides `isFinal` and the limit on attempts, for a job that is partly done, is partly undone, or
   * waits for its storage.
   */
  | {
      readonly kind: 'failed';
      readonly error: JobFailure;
      readonly isFinal: boolean;
      readonly retryAfterMs?: number;
      readonly mustContinue?: boolean;
    }
  | { readonly kind: 'cancelled'; readonly error: JobFailure }
  | { readonly kind: 'released' }
  /**
   * `wasClusterAway` means that the lease expired during a cluster outage, which is not the job's fault. `hasSurvived`
   * returns true for a lost worker whose process still runs, so that it was only slow.
   */
  | {
      readonly kind: 'worker-lost';
      readonly wasClusterAway: boolean;
      readonly hasSurvived?: ((worker: string) => boolean) | undefined;
    };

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
  const updated = withAttempt(job, finished);
  const lost = end.kind === 'worker-lost' ? countCrashes({ lost: job.lost, history: updated.history }, end) : 0;
  const lostDelayMs = lost >= MAX_LOST_WORKERS && hasCommitPoint(job.kind) ? LOST_WORKERS_DELAY_MS : null;
  const delayMs = end.kind === 'failed' ? getRetryDelayMs(job, { end, attempt }, random) : lostDelayMs;
  const phase = nextJobPhase('running', toJobEvent(end, { delayMs, lost }));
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

/** Returns null if no further attempt follows. */
const getRetryDelayMs = (
  { retry }: JobRecord,
  { end, attempt }: { readonly end: Extract<AttemptEnd, { kind: 'failed' }>; readonly attempt: Attempt },
  random: number,
): number | null => {
  if (end.isFinal && !end.mustContinue) return null;
  const delayAfterLimitMs = end.mustContinue ? DELAY_AFTER_LIMIT_MS : null;
  const backoffMs = retryDelayMs(retry, attempt.number, random) ?? delayAfterLimitMs;
  return backoffMs === null ? null : Math.max(backoffMs, end.retryAfterMs ?? 0);
};

/**
 * Returns how many workers the job may have crashed in a row. Workers that were only slow do not count, until the whole
 * history consists of lost attempts, because the job itself may then be blocking its workers.
 */
const countCrashes = (
  { lost = 0, history = [] }: Pick<JobRecord, 'lost' | 'history'>,
  { wasClusterAway, hasSurvived }: Extract<AttemptEnd, { kind: 'worker-lost' }>,
): number => {
  const lostInARow = history.slice(history.findLastIndex(({ outcome }) => outcome !== 'worker-lost') + 1);
  const crashes = lostInARow.filter(({ worker }) => !hasSurvived?.(worker)).length;
  if (crashes === lostInARow.length) return lost + (wasClusterAway ? 0 : 1);
  return lostInARow.length >= HISTORY_LIMIT ? MAX_LOST_WORKERS : crashes;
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
      if (delayMs !== null) return 'fail';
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
    history: job.history === undefined ? [entry] : trimHistory([...job.history, entry]),
    error: error ?? undefined,
    lost: undefined,
    runAtMs: undefined,
  });
};

const trimHistory = (history: readonly AttemptRecord[]): AttemptRecord[] =>
  history.slice(-HISTORY_LIMIT).map((attempt, index, kept) => {
    if (attempt.error === null || index >= kept.length - DETAILED_ATTEMPTS) return attempt;
    const { causes: _causes, stack: _stack, ...error } = attempt.error;
    return { ...attempt, error };
  });

const toAttemptError = (end: AttemptEnd): JobFailure | null => {
  if (end.kind === 'worker-lost')
    return {
      code: 'WORKER_LOST',
      message: `the worker stopped responding while ${end.wasClusterAway ? 'the cluster was unavailable' : 'it was running this job'}`,
    };
  if (end.kind !== 'failed' && end.kind !== 'cancelled') return null;
  return toStoredFailure(end.error);
};
