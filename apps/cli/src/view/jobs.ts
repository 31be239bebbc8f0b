/** Jobs in lists and on single lines. All of one job: job.ts. */
import type { EnqueuedSchema, Job } from '@quorate/core/api/jobs';
import type { z } from 'zod';
import { oneLine, type Reader, table } from './table';
import { ago, until } from './words';

/** One line per job. */
export const jobsView = (jobs: readonly Job[], nowMs: number, reader?: Reader): string =>
  jobs.length === 0
    ? 'No jobs found.\n'
    : table<Job>(
        [
          { title: 'ID', cell: (job) => job.id },
          { title: 'KIND', cell: (job) => job.kind },
          { title: 'QUEUE', cell: (job) => job.queue },
          { title: 'PHASE', cell: (job) => job.phase },
          { title: 'ENQUEUED', cell: (job) => ago(job.createdAt, nowMs) },
          { title: 'ATTEMPTS', cell: (job) => `${job.attempts}/${job.maxAttempts}`, align: 'right' },
          { title: 'REPLICA', cell: replicaText },
          { title: 'PRIORITY', cell: (job) => String(job.priority), align: 'right', isWideOnly: true },
          { title: 'CREATED BY', cell: (job) => job.createdBy, isWideOnly: true },
          { title: 'STATUS', cell: (job) => nowText(job, nowMs) },
        ],
        jobs,
        reader,
      );

/** "1k2j…  running  on n2, 40 % of 12 files". */
export const jobLine = (job: Job, nowMs: number): string =>
  `${oneLine([job.id, job.phase, nowText(job, nowMs)].filter((part) => part !== '').join('  '))}\n`;

/** What was taken in. */
export const enqueuedView = ({ job, isNew }: z.infer<typeof EnqueuedSchema>, nowMs: number): string =>
  isNew ? jobLine(job, nowMs) : `${oneLine(`${job.id}  ${job.phase}  already exists; no new job was enqueued`)}\n`;

/** Where it runs, or ran last; where else it must run. */
const replicaText = ({ history, replica }: Job): string =>
  history.at(-1)?.replica ?? (replica === null ? '' : `pinned to ${replica}`);

/** The one thing that matters in this phase. */
export const nowText = (job: Job, nowMs: number): string => {
  switch (job.phase) {
    case 'scheduled':
      return job.runAt === null
        ? `after ${job.after.length === 1 ? job.after[0] : `${job.after.length} other jobs`}`
        : until(job.runAt, nowMs);
    case 'queued':
      return job.waitsFor === null ? '' : `waiting for ${job.waitsFor}`;
    case 'running':
      return progressText(job) || (job.startedAt === null ? '' : `started ${ago(job.startedAt, nowMs)}`);
    case 'retrying':
      return `${errorText(job)}; next attempt ${job.runAt === null ? 'soon' : until(job.runAt, nowMs)}`;
    case 'succeeded':
      return ago(job.endedAt, nowMs);
    case 'failed':
    case 'cancelled':
    case 'quarantined':
      return [errorText(job), job.endedAt === null ? '' : ago(job.endedAt, nowMs)]
        .filter((part) => part !== '')
        .join(', ');
  }
};

const errorText = ({ error }: Job): string => (error === null ? '' : `${error.code}: ${error.message}`);

/** "40 %, 12 of 30 files"; empty when the handler does not tell. */
export const progressText = ({ progress }: Job): string =>
  progress === null
    ? ''
    : [
        ...(progress.percent === null ? [] : [`${progress.percent}%`]),
        ...(progress.message === '' ? [] : [progress.message]),
      ].join(', ');
