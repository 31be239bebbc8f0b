/** Formats jobs as tables and as single lines. The details of one job are formatted in job.ts. */
import type { EnqueuedSchema, Job } from '@quorate/core/api/jobs';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type * as z from 'zod';
import { formatTimeAgo, formatTimeUntil } from './format';
import { type DisplayOptions, formatTable } from './table';

export const formatJobs = (jobs: readonly Job[], nowMs: number, display?: DisplayOptions): string =>
  jobs.length === 0
    ? 'No jobs found.\n'
    : formatTable<Job>(
        [
          { title: 'ID', cell: (job) => job.id },
          { title: 'KIND', cell: (job) => job.kind },
          { title: 'QUEUE', cell: (job) => job.queue },
          { title: 'PHASE', cell: (job) => job.phase },
          { title: 'ENQUEUED', cell: (job) => formatTimeAgo(job.createdAt, nowMs) },
          { title: 'ATTEMPTS', cell: (job) => `${job.attempts}/${job.maxAttempts}`, align: 'right' },
          { title: 'WORKER', cell: formatReplica },
          { title: 'PRIORITY', cell: (job) => String(job.priority), align: 'right', isWideOnly: true },
          { title: 'CREATED BY', cell: (job) => job.createdBy, isWideOnly: true },
          { title: 'STATUS', cell: (job) => formatJobStatus(job, nowMs) },
        ],
        jobs,
        display,
      );

export const formatJobLine = (job: Job, nowMs: number): string =>
  `${sanitizeLine([job.id, job.phase, formatJobStatus(job, nowMs)].filter((part) => part !== '').join('  '))}\n`;

/** Formats the result of enqueuing a job, which is either a new job or an existing duplicate. */
export const formatEnqueuedJob = ({ job, isNew }: z.infer<typeof EnqueuedSchema>, nowMs: number): string =>
  isNew
    ? formatJobLine(job, nowMs)
    : `${sanitizeLine(`${job.id}  ${job.phase}  already exists; no new job was enqueued`)}\n`;

/** Returns the replica of the latest attempt or, before the first attempt, the replica that the job is pinned to. */
const formatReplica = ({ history, replica }: Job): string =>
  history.at(-1)?.replica ?? (replica === null ? '' : `pinned to ${replica}`);

/** Formats the most relevant detail for the job's phase, such as its start time, progress or error. */
export const formatJobStatus = (job: Job, nowMs: number): string => {
  switch (job.phase) {
    case 'scheduled':
      return job.runAt === null
        ? `after ${job.after.length === 1 ? job.after[0] : `${job.after.length} other jobs`}`
        : formatTimeUntil(job.runAt, nowMs);
    case 'queued':
      return job.waitsFor === null ? '' : `waiting for ${job.waitsFor}`;
    case 'running':
      return formatJobProgress(job) || (job.startedAt === null ? '' : `started ${formatTimeAgo(job.startedAt, nowMs)}`);
    case 'retrying':
      return `${formatError(job)}; next attempt ${job.runAt === null ? 'soon' : formatTimeUntil(job.runAt, nowMs)}`;
    case 'succeeded':
      return formatTimeAgo(job.endedAt, nowMs);
    case 'failed':
    case 'cancelled':
    case 'quarantined':
      return [formatError(job), job.endedAt === null ? '' : formatTimeAgo(job.endedAt, nowMs)]
        .filter((part) => part !== '')
        .join(', ');
  }
};

const formatError = ({ error }: Job): string => (error === null ? '' : `${error.code}: ${error.message}`);

/** Formats a job's progress, such as "40%, 12 of 30 files". Returns an empty string if the job reports no progress. */
export const formatJobProgress = ({ progress }: Job): string =>
  progress === null
    ? ''
    : [
        ...(progress.percent === null ? [] : [`${progress.percent}%`]),
        ...(progress.message === '' ? [] : [progress.message]),
      ].join(', ');
