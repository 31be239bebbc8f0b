/** What a job is at, what comes next, and how its attempts went: in words. Times stand in them as ISO texts, for `TextWithTimes`. Pure. */
import type { Job } from '@quorate/core/api/jobs';
import { formatPlural } from '../../lib/format';

export type JobAttempt = Job['history'][number];

/** The phase and what comes next, in a sentence or two. */
export const describeNext = (job: Job, { isQueuePaused }: { readonly isQueuePaused: boolean }): string => {
  const pause = isQueuePaused
    ? ` The queue ${job.queue} is paused, so the job will not start until the queue is resumed.`
    : '';
  const where = job.replica === null ? 'a worker' : `a worker on ${job.replica}`;
  const ready =
    job.waitsFor === null
      ? `The job is queued and will start as soon as ${where} is available.`
      : `The job is queued and is waiting for ${job.waitsFor}.`;
  switch (job.phase) {
    case 'queued':
      return isQueuePaused ? `The job is queued.${pause}` : ready;
    case 'scheduled':
      if (job.runAt !== null) return `The job is scheduled to run at ${job.runAt}.${pause}`;
      return `The job is waiting for ${formatPlural(job.after.length, 'other job')} to succeed. It will be canceled if a dependency fails.`;
    case 'running':
      return `Attempt ${job.attempts} of ${job.maxAttempts} is running${runsOn(job)}. If it fails, the job will ${job.attempts < job.maxAttempts ? 'be retried after a delay' : 'not be retried'}.`;
    case 'retrying':
      return `Attempt ${job.attempts} of ${job.maxAttempts} failed. The job will be retried ${job.runAt === null ? 'soon' : `at ${job.runAt}`}.${pause}`;
    case 'succeeded':
      return 'The job succeeded. Successful jobs are kept for 7 days.';
    case 'failed':
      return `The job failed after ${formatPlural(job.attempts, 'attempt')}. Failed jobs are kept for 30 days and can be retried during that time.`;
    case 'cancelled':
      return 'The job was canceled and will not run unless you retry it.';
    case 'quarantined':
      return 'The job is quarantined because it repeatedly crashed its worker process or its record is corrupt. Retry, cancel or delete the job.';
  }
};

const runsOn = (job: Job): string => {
  const replica = job.history.findLast(({ outcome }) => outcome === 'running')?.replica;
  return replica === undefined ? '' : ` on ${replica}`;
};

/** The time that tells most about a job in a list. */
export const timeOf = (job: Job): { readonly word: string; readonly at: string } => {
  if (job.phase === 'running') return { word: 'started', at: job.startedAt ?? job.createdAt };
  if ((job.phase === 'scheduled' || job.phase === 'retrying') && job.runAt !== null)
    return { word: 'due', at: job.runAt };
  if (job.endedAt !== null) return { word: 'finished', at: job.endedAt };
  return { word: 'created', at: job.createdAt };
};

export const outcomeLooks = {
  running: { tone: 'info', words: 'is running' },
  succeeded: { tone: 'ok', words: 'succeeded' },
  failed: { tone: 'critical', words: 'failed' },
  cancelled: { tone: 'neutral', words: 'was canceled' },
  'handed-back': { tone: 'neutral', words: 'was released because its replica stopped (not counted as an attempt)' },
  'worker-lost': { tone: 'warning', words: 'was lost because its worker crashed or disconnected' },
} as const satisfies Record<JobAttempt['outcome'], { readonly tone: string; readonly words: string }>;

/** Exact to what matters: "0.4 ms"… "820 ms", "12.3 s", "4 min 5 s", "2 h 3 min". */
export const formatJobDuration = (ms: number): string => {
  if (ms < 1_000) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < 60_000) return `${(ms / 1_000).toFixed(1)} s`;
  const seconds = Math.round(ms / 1_000);
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  return `${Math.floor(seconds / 3_600)} h ${Math.floor((seconds % 3_600) / 60)} min`;
};

/** How long an attempt took, or takes so far. */
export const tookMs = ({ startedAt, endedAt }: Pick<JobAttempt, 'startedAt' | 'endedAt'>, nowMs: number): number =>
  Math.max(0, (endedAt === null ? nowMs : Date.parse(endedAt)) - Date.parse(startedAt));
