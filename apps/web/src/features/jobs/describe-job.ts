/**
 * Formats a job's status and attempts for display. Sentences contain times in ISO 8601 format, which `TextWithTimes`
 * renders.
 */
import type { Job } from '@quorate/core/api/jobs';
import { hasCommitPoint } from '@quorate/core/jobs/commit-points';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { getUncancelableReason } from '../../components/jobs/uncancelable-reason';
import { formatPlural } from '../../lib/format';

export type JobAttempt = Job['history'][number];

/** Names an attempt of `history`. A number repeats after a manual retry, and after an attempt that was not counted. */
export const getAttemptTitle = <Attempt extends Pick<JobAttempt, 'number'>>(
  attempt: Attempt,
  history: readonly Attempt[],
): string => {
  const run = history.filter(({ number }) => number === attempt.number).indexOf(attempt) + 1;
  return run > 1 ? `Attempt ${attempt.number} (run ${run})` : `Attempt ${attempt.number}`;
};

/** Describes the job's phase and what happens next, in one or two sentences. */
export const describeJobStatus = (job: Job, { isQueuePaused }: { readonly isQueuePaused: boolean }): string => {
  const pausedNote = isQueuePaused
    ? ` The queue ${job.queue} is paused, so the job will not start until the queue is resumed.`
    : '';
  const worker = job.replica === null ? 'a worker' : `a worker on ${job.replica}`;
  const queuedText =
    job.waitsFor === null
      ? `The job is queued and will start as soon as ${worker} is available.`
      : `The job is queued and is waiting for ${job.waitsFor}.`;
  if (!job.isCancelable && !isJobSettled(job.phase)) {
    const retryNote = job.runAt === null ? '' : ` The next attempt starts at ${job.runAt}.`;
    return `${getUncancelableReason(job)}${retryNote}${job.phase === 'running' ? '' : pausedNote}`;
  }
  switch (job.phase) {
    case 'queued':
      return isQueuePaused ? `The job is queued.${pausedNote}` : queuedText;
    case 'scheduled':
      if (job.runAt !== null) return `The job is scheduled to run at ${job.runAt}.${pausedNote}`;
      return `The job is waiting for ${formatPlural(job.after.length, 'other job')} to succeed. It will be canceled if a dependency fails.`;
    case 'running':
      return `Attempt ${job.attempts} of ${job.maxAttempts} is running${formatReplicaSuffix(job)}. If it fails, the job will ${job.attempts < job.maxAttempts ? 'be retried after a delay' : 'not be retried'}.`;
    case 'retrying':
      return `Attempt ${job.attempts} of ${job.maxAttempts} failed. The job will be retried ${job.runAt === null ? 'soon' : `at ${job.runAt}`}.${pausedNote}`;
    case 'succeeded':
      return 'The job succeeded. By default, successful jobs are kept for up to 7 days.';
    case 'failed':
      return `The job failed after ${formatPlural(job.attempts, 'attempt')}. By default, failed jobs are kept for up to 30 days and can be retried during that time.`;
    case 'cancelled':
      return hasCommitPoint(job.kind)
        ? 'The job was canceled, and its changes were undone.'
        : 'The job was canceled and will not run unless you retry it.';
    case 'quarantined':
      return 'The job is quarantined because it repeatedly crashed its worker process or its record is corrupt. Retry, cancel or delete the job.';
  }
};

const formatReplicaSuffix = (job: Job): string => {
  const replica = job.history.findLast(({ outcome }) => outcome === 'running')?.replica;
  return replica === undefined ? '' : ` on ${replica}`;
};

/** Returns the most relevant time to show in the job list, with a label such as "started" or "due". */
export const getDisplayTime = (job: Job): { readonly label: string; readonly at: string } => {
  if (job.phase === 'running') return { label: 'started', at: job.startedAt ?? job.createdAt };
  if ((job.phase === 'scheduled' || job.phase === 'retrying') && job.runAt !== null)
    return { label: 'due', at: job.runAt };
  if (job.endedAt !== null) return { label: 'finished', at: job.endedAt };
  return { label: 'created', at: job.createdAt };
};

export const outcomeStyles = {
  running: { tone: 'info', label: 'is running' },
  succeeded: { tone: 'ok', label: 'succeeded' },
  failed: { tone: 'critical', label: 'failed' },
  cancelled: { tone: 'neutral', label: 'was canceled' },
  released: { tone: 'neutral', label: 'was released because its host stopped (not counted as an attempt)' },
  'worker-lost': { tone: 'warning', label: 'was lost because its worker crashed or disconnected' },
} as const satisfies Record<JobAttempt['outcome'], { readonly tone: string; readonly label: string }>;

/** Formats a duration, for example "820 ms", "12.3 s", "4 min 5 s" or "2 h 3 min". */
export const formatJobDuration = (ms: number): string => {
  if (ms < 1_000) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < 60_000) return `${(ms / 1_000).toFixed(1)} s`;
  const seconds = Math.round(ms / 1_000);
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  return `${Math.floor(seconds / 3_600)} h ${Math.floor((seconds % 3_600) / 60)} min`;
};

/** Returns the duration of an attempt in milliseconds, or the elapsed time if it is still running. */
export const getAttemptDurationMs = (
  { startedAt, endedAt }: Pick<JobAttempt, 'startedAt' | 'endedAt'>,
  nowMs: number,
): number => Math.max(0, (endedAt === null ? nowMs : Date.parse(endedAt)) - Date.parse(startedAt));
