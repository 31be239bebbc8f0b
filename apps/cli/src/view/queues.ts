import type { Queue } from '@quorate/core/api/jobs';
import { JOB_PHASES } from '@quorate/core/jobs/phase';
import { pairs, table } from './table';

/** One line per queue: what waits and runs, what went wrong, what may run at once. */
export const queuesView = ({ queues }: { readonly queues: readonly Queue[] }): string =>
  queues.length === 0
    ? 'No queues found. A queue is created when its first job is enqueued.\n'
    : table<Queue>(
        [
          { title: 'NAME', cell: ({ name }) => name },
          { title: 'STATE', cell: stateText },
          ...JOB_PHASES.map((phase) => ({
            title: phase.toUpperCase(),
            cell: ({ counts }: Queue) => String(counts[phase] ?? 0),
            align: 'right' as const,
          })),
          { title: 'LIMITS', cell: limitsText },
        ],
        queues,
      );

/** All of one queue. */
export const queueView = (queue: Queue): string =>
  pairs([
    ['name', queue.name],
    ['state', stateText(queue)],
    ['cluster concurrency', limitText(queue.concurrency.cluster)],
    ['replica concurrency', limitText(queue.concurrency.replica)],
    ...JOB_PHASES.map((phase) => [phase, String(queue.counts[phase] ?? 0)] as const),
  ]);

const stateText = ({ isPaused }: Queue): string => (isPaused ? 'paused' : 'active');

const limitText = (limit: number | null): string => (limit === null ? 'unlimited' : `${limit}`);

const limitsText = ({ concurrency: { cluster, replica } }: Queue): string =>
  [
    ...(cluster === null ? [] : [`${cluster} per cluster`]),
    ...(replica === null ? [] : [`${replica} per replica`]),
  ].join(', ');
