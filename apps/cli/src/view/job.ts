/** All of one job. */

import type { Job } from '@quorate/core/api/jobs';
import { formatTime } from '@quorate/core/text/format';
import { progressText } from './jobs';
import { oneLine, pairs, table } from './table';
import { moment, seconds } from './words';

/** Facts, then each attempt, then what it was given and what came of it. */
export const jobView = (job: Job, nowMs: number): string => {
  const at = (iso: string | null): string | null => (iso === null ? null : moment(iso, nowMs));
  const facts = pairs([
    ['id', job.id],
    ['kind', job.kind],
    ['queue', `${job.queue}, priority ${job.priority}`],
    ['phase', job.phase],
    ['progress', progressText(job) || null],
    ['attempts', `${job.attempts} of ${job.maxAttempts}`],
    ['enqueued', `${moment(job.createdAt, nowMs)} by ${job.createdBy}`],
    ['next run', job.runAt === null ? null : moment(job.runAt, nowMs)],
    ['started', at(job.startedAt)],
    ['finished', at(job.endedAt)],
    ['pinned to', job.replica],
    ['waiting for', job.waitsFor],
    ['depends on', job.after.length === 0 ? null : job.after.join(', ')],
    ['unique key', job.uniqueKey],
    ['error', job.error === null ? null : `${job.error.code}: ${job.error.message}`],
    ['to fix', job.error?.hint ? oneLine(job.error.hint) : null],
    ['payload', JSON.stringify(job.payload)],
    ['result', job.result === null ? null : JSON.stringify(job.result)],
  ]);
  return job.history.length === 0 ? facts : `${facts}\n${attemptsTable(job.history, nowMs)}`;
};

const attemptsTable = (history: Job['history'], nowMs: number): string =>
  table<Job['history'][number]>(
    [
      { title: 'ATTEMPT', cell: ({ number }) => String(number), align: 'right' },
      { title: 'REPLICA', cell: ({ replica }) => replica },
      { title: 'STARTED', cell: ({ startedAt }) => formatTime(startedAt) },
      { title: 'DURATION', cell: ({ startedAt, endedAt }) => took(startedAt, endedAt, nowMs), align: 'right' },
      { title: 'OUTCOME', cell: ({ outcome }) => (outcome === 'handed-back' ? 'released' : outcome) },
      { title: 'REASON', cell: ({ error }) => (error === null ? '' : oneLine(`${error.code}: ${error.message}`)) },
    ],
    history,
  );

const took = (startedAt: string, endedAt: string | null, nowMs: number): string => {
  const ms = (endedAt === null ? nowMs : Date.parse(endedAt)) - Date.parse(startedAt);
  return ms < 1_000 ? `${Math.max(0, ms)} ms` : seconds(ms / 1_000);
};
