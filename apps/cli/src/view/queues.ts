// Formats the text output of `quorate job queue`.

import type { Queue } from '@quorate/core/api/jobs';
import { JOB_PHASES } from '@quorate/core/jobs/phase';
import { formatDuration } from '@quorate/core/text/duration';
import { formatBytes, formatTime } from '@quorate/core/text/format';
import { count } from './format';
import { formatKeyValues, formatTable } from './table';

/** Formats a table with each queue's state, job counts by phase and concurrency limits. */
export const formatQueues = ({ queues }: { readonly queues: readonly Queue[] }): string =>
  queues.length === 0
    ? 'No queues found. A queue is created when its first job is enqueued.\n'
    : formatTable<Queue>(
        [
          { title: 'NAME', cell: ({ name }) => name },
          { title: 'STATE', cell: formatState },
          ...JOB_PHASES.map((phase) => ({
            title: phase.toUpperCase(),
            cell: ({ counts }: Queue) => String(counts[phase] ?? 0),
            align: 'right' as const,
          })),
          { title: 'BACKLOG', cell: ({ backlogBytes }) => formatBytes(backlogBytes), align: 'right' },
          { title: 'HISTORY', cell: ({ history }) => formatBytes(history.bytes), align: 'right', isWideOnly: true },
          { title: 'LIMITS', cell: formatLimits },
        ],
        queues,
      );

export const formatQueue = (queue: Queue): string =>
  formatKeyValues([
    ['name', queue.name],
    ['state', formatState(queue)],
    ['cluster concurrency', formatLimit(queue.concurrency.cluster)],
    ['replica concurrency', formatLimit(queue.concurrency.replica)],
    ...JOB_PHASES.map((phase) => [phase, String(queue.counts[phase] ?? 0)] as const),
    ['backlog', formatBytes(queue.backlogBytes)],
    ['history', formatHistory(queue.history)],
    ['keep succeeded', formatRetention(queue.retention.succeeded)],
    ['keep failed', formatRetention(queue.retention.failed)],
  ]);

const formatHistory = ({ jobs, bytes, oldestAt }: Queue['history']): string =>
  `${count(jobs, 'job')}, ${formatBytes(bytes)}${oldestAt === null ? '' : `, since ${formatTime(oldestAt)}`}`;

const formatRetention = (rule: Queue['retention']['failed']): string =>
  `${formatDuration(rule.ageMs)}${rule.count === null ? '' : `, at most ${count(rule.count, 'job')}`}`;

const formatState = ({ isPaused }: Queue): string => (isPaused ? 'paused' : 'active');

const formatLimit = (limit: number | null): string => (limit === null ? 'unlimited' : `${limit}`);

const formatLimits = ({ concurrency: { cluster, replica } }: Queue): string =>
  [
    ...(cluster === null ? [] : [`${cluster} per cluster`]),
    ...(replica === null ? [] : [`${replica} per replica`]),
  ].join(', ');
