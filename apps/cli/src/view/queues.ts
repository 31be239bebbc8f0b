// Formats the text output of `quorate queue`.

import type { Queue } from '@quorate/core/api/jobs';
import { JOB_PHASES } from '@quorate/core/jobs/phase';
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
  ]);

const formatState = ({ isPaused }: Queue): string => (isPaused ? 'paused' : 'active');

const formatLimit = (limit: number | null): string => (limit === null ? 'unlimited' : `${limit}`);

const formatLimits = ({ concurrency: { cluster, replica } }: Queue): string =>
  [
    ...(cluster === null ? [] : [`${cluster} per cluster`]),
    ...(replica === null ? [] : [`${replica} per replica`]),
  ].join(', ');
