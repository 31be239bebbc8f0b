/** Formats the details of one job for `quorate job show`. */

import type { Job } from '@quorate/core/api/jobs';
import { isJobFinished } from '@quorate/core/jobs/phase';
import { formatTime } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatSeconds, formatTimestamp } from './format';
import { formatJobProgress } from './jobs';
import { formatKeyValues, formatTable } from './table';

/** Formats a job's status, payload and result, followed by a table of its attempts and its last stack trace. */
export const formatJob = (job: Job, nowMs: number): string => {
  const formatOptionalTime = (iso: string | null): string | null => (iso === null ? null : formatTimestamp(iso, nowMs));
  const details = formatKeyValues([
    ['id', job.id],
    ['kind', job.kind],
    ['queue', `${job.queue}, priority ${job.priority}`],
    ['project', job.project],
    ['phase', job.phase],
    ['cancelable', describeCancelability(job)],
    ['progress', formatJobProgress(job) || null],
    ['attempts', `${job.attempts} of ${job.maxAttempts}`],
    ['enqueued', `${formatTimestamp(job.createdAt, nowMs)} by ${job.createdBy}`],
    ['next run', job.runAt === null ? null : formatTimestamp(job.runAt, nowMs)],
    ['started', formatOptionalTime(job.startedAt)],
    ['finished', formatOptionalTime(job.endedAt)],
    ['pinned to', job.replica],
    ['waiting for', job.waitsFor],
    ['depends on', job.after.length === 0 ? null : job.after.join(', ')],
    ['unique key', job.uniqueKey],
    ['error', job.error === null ? null : `${job.error.code}: ${job.error.message}`],
    ...(job.error?.causes ?? []).map((cause): [string, string] => ['caused by', sanitizeLine(cause)]),
    ['to fix', job.error?.hint ? sanitizeLine(job.error.hint) : null],
    ['payload', JSON.stringify(job.payload)],
    ['result', job.result === null ? null : JSON.stringify(job.result)],
  ]);
  const attempts = job.history.length === 0 ? '' : `\n${formatAttempts(job.history, nowMs)}`;
  return `${details}${attempts}${job.error?.stack === undefined ? '' : formatStack(job.error.stack)}`;
};

const formatStack = (stack: string): string => {
  const lines = stack.split('\n').map((line) => `  ${sanitizeLine(line)}\n`);
  return `\nStack trace:\n${lines.join('')}`;
};

const describeCancelability = ({ phase, isCancelable, isUndoing }: Job): string | null => {
  if (isJobFinished(phase)) return null;
  if (isCancelable) return 'yes';
  return isUndoing ? 'no, its changes are being undone' : 'no, it has passed its commit point';
};

const formatAttempts = (history: Job['history'], nowMs: number): string =>
  formatTable<Job['history'][number]>(
    [
      { title: 'ATTEMPT', cell: ({ number }) => String(number), align: 'right' },
      { title: 'WORKER', cell: ({ replica }) => replica },
      { title: 'STARTED', cell: ({ startedAt }) => formatTime(startedAt) },
      { title: 'DURATION', cell: ({ startedAt, endedAt }) => formatElapsed(startedAt, endedAt, nowMs), align: 'right' },
      { title: 'OUTCOME', cell: ({ outcome }) => (outcome === 'released' ? 'released' : outcome) },
      { title: 'REASON', cell: ({ error }) => (error === null ? '' : sanitizeLine(`${error.code}: ${error.message}`)) },
    ],
    history,
  );

const formatElapsed = (startedAt: string, endedAt: string | null, nowMs: number): string => {
  const ms = (endedAt === null ? nowMs : Date.parse(endedAt)) - Date.parse(startedAt);
  return ms < 1_000 ? `${Math.max(0, ms)} ms` : formatSeconds(ms / 1_000);
};
