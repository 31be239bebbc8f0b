import type { ListSchedulesOutputSchema, Schedule } from '@quorate/core/api/schedules';
import { formatDuration } from '@quorate/core/config/duration';
import type { z } from 'zod';
import { oneLine, pairs, table } from './table';
import { ago, moment, until } from './words';

/** One line per schedule, and the names of those that cannot be read. */
export const schedulesView = (
  { schedules, unreadable }: z.infer<typeof ListSchedulesOutputSchema>,
  nowMs: number,
): string => {
  const broken =
    unreadable.length === 0
      ? ''
      : `\nThese schedules cannot be read and are not running: ${oneLine(unreadable.join(', '))}. Recreate or delete them.\n`;
  if (schedules.length === 0)
    return `No schedules found. Create one with "quorate schedule set NAME --every 1h --kind KIND".\n${broken}`;
  const list = table<Schedule>(
    [
      { title: 'NAME', cell: ({ name }) => name },
      { title: 'SCHEDULE', cell: timingText },
      { title: 'KIND', cell: ({ job }) => job.kind },
      { title: 'NEXT RUN', cell: (schedule) => nextText(schedule, nowMs) },
      { title: 'LAST RUN', cell: ({ last }) => (last === null ? 'never' : `${ago(last.at, nowMs)}: ${last.jobId}`) },
      { title: 'PROBLEM', cell: ({ problem }) => (problem === null ? '' : problem.code) },
    ],
    schedules,
  );
  return list + broken;
};

/** All of one schedule. */
export const scheduleView = (schedule: Schedule, nowMs: number): string => {
  const { job, last, problem } = schedule;
  const facts = pairs([
    ['name', schedule.name],
    ['schedule', timingText(schedule)],
    ['state', schedule.isPaused ? 'paused' : 'active'],
    ['kind', job.kind],
    ['queue', `${job.queue}, priority ${job.priority}`],
    ['payload', JSON.stringify(job.payload)],
    ['pinned to', job.replica],
    ['attempts', job.retry === null ? null : String(job.retry.attempts)],
    ['timeout', job.timeoutMs === null ? null : formatDuration(job.timeoutMs)],
    ['missed runs', `${MISSED[schedule.missed]} (${schedule.missedTicks} skipped so far)`],
    ['overlap', schedule.overlap === 'skip' ? 'skip a run while the previous run is unfinished' : 'allowed'],
    ['last run', last === null ? 'never' : `${moment(last.at, nowMs)}: ${last.jobId}`],
    ['problem', problem === null ? null : `${problem.code}: ${problem.message} (${ago(problem.at, nowMs)})`],
    ['created', `${moment(schedule.createdAt, nowMs)} by ${schedule.createdBy}`],
    ['etag', schedule.etag],
  ]);
  return schedule.next.length === 0
    ? facts
    : `${facts}\nnext runs\n${schedule.next.map((at) => `  ${moment(at, nowMs)}\n`).join('')}`;
};

/** "nightly  0 3 * * * (UTC)  in 5 h". */
export const scheduleLine = (schedule: Schedule, nowMs: number): string =>
  `${oneLine([schedule.name, timingText(schedule), nextText(schedule, nowMs)].join('  '))}\n`;

const MISSED = { skip: 'skip', once: 'run once', all: 'run all' } as const satisfies Record<Schedule['missed'], string>;

const timingText = ({ timing }: Schedule): string =>
  'everyMs' in timing ? `every ${formatDuration(timing.everyMs)}` : `${timing.cron} (${timing.zone})`;

const nextText = ({ isPaused, next: [first] }: Schedule, nowMs: number): string =>
  isPaused ? 'paused' : first === undefined ? 'never' : until(first, nowMs);
