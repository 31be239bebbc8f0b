// Formats the text output of `quorate job schedule`.

import type { ListSchedulesOutputSchema, Schedule } from '@quorate/core/api/schedules';
import { formatDuration } from '@quorate/core/text/duration';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type * as z from 'zod';
import { formatTimeAgo, formatTimestamp, formatTimeUntil } from './format';
import { formatKeyValues, formatTable } from './table';

/** Formats a table with one row per schedule, followed by the names of schedules that cannot be read. */
export const formatSchedules = (
  { schedules, unreadable }: z.infer<typeof ListSchedulesOutputSchema>,
  nowMs: number,
): string => {
  const unreadableNotice =
    unreadable.length === 0
      ? ''
      : `\nThese schedules cannot be read and are not running: ${sanitizeLine(unreadable.join(', '))}. Recreate or delete them.\n`;
  if (schedules.length === 0)
    return `No schedules found. Create one with "quorate job schedule set NAME --every 1h --kind KIND".\n${unreadableNotice}`;
  const list = formatTable<Schedule>(
    [
      { title: 'NAME', cell: ({ name }) => name },
      { title: 'SCHEDULE', cell: formatTiming },
      { title: 'KIND', cell: ({ job }) => job.kind },
      { title: 'NEXT RUN', cell: (schedule) => formatNextRun(schedule, nowMs) },
      {
        title: 'LAST RUN',
        cell: ({ last }) => (last === null ? 'never' : `${formatTimeAgo(last.at, nowMs)}: ${last.jobId}`),
      },
      { title: 'PROBLEM', cell: ({ problem }) => (problem === null ? '' : problem.code) },
    ],
    schedules,
  );
  return list + unreadableNotice;
};

/** Formats the details of one schedule, including its next run times. */
export const formatSchedule = (schedule: Schedule, nowMs: number): string => {
  const { job, last, problem } = schedule;
  const details = formatKeyValues([
    ['name', schedule.name],
    ['schedule', formatTiming(schedule)],
    ['state', schedule.isPaused ? 'paused' : 'active'],
    ['kind', job.kind],
    ['queue', `${job.queue}, priority ${job.priority}`],
    ['payload', JSON.stringify(job.payload)],
    ['pinned to', job.replica],
    ['attempts', job.retry === null ? null : String(job.retry.attempts)],
    ['timeout', job.timeoutMs === null ? null : formatDuration(job.timeoutMs)],
    ['missed runs', `${MISSED_RUN_LABELS[schedule.missed]} (${schedule.missedTicks} skipped so far)`],
    ['overlap', schedule.overlap === 'skip' ? 'skip a run while the previous run is unfinished' : 'allowed'],
    ['last run', last === null ? 'never' : `${formatTimestamp(last.at, nowMs)}: ${last.jobId}`],
    ['problem', problem === null ? null : `${problem.code}: ${problem.message} (${formatTimeAgo(problem.at, nowMs)})`],
    ['created', `${formatTimestamp(schedule.createdAt, nowMs)} by ${schedule.createdBy}`],
    ['etag', schedule.etag],
  ]);
  return schedule.next.length === 0
    ? details
    : `${details}\nnext runs\n${schedule.next.map((at) => `  ${formatTimestamp(at, nowMs)}\n`).join('')}`;
};

/** Formats a schedule as one line, such as "nightly 0 3 * * * (UTC) in 5 h". */
export const formatScheduleLine = (schedule: Schedule, nowMs: number): string =>
  `${sanitizeLine([schedule.name, formatTiming(schedule), formatNextRun(schedule, nowMs)].join('  '))}\n`;

const MISSED_RUN_LABELS = { skip: 'skip', once: 'run once', all: 'run all' } as const satisfies Record<
  Schedule['missed'],
  string
>;

const formatTiming = ({ timing }: Schedule): string =>
  'everyMs' in timing ? `every ${formatDuration(timing.everyMs)}` : `${timing.cron} (${timing.zone})`;

const formatNextRun = ({ isPaused, next: [first] }: Schedule, nowMs: number): string =>
  isPaused ? 'paused' : first === undefined ? 'never' : formatTimeUntil(first, nowMs);
