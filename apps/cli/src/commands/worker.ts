// Implements `quorate worker`, which lists the built-in and external workers that run jobs.

import { ListWorkersOutputSchema } from '@quorate/core/api/workers';
import { formatNextPageHint } from '../view/table';
import { formatWorkers } from '../view/workers';
import { type CommandFactory, defineCommand } from './command';
import { type ListOptions, printPages, withPagingAndSearch } from './paging';

const workerListCommand: CommandFactory = (run) =>
  withPagingAndSearch(
    'name, ID, type, job kinds or commands',
    defineCommand('list', 'List built-in and external workers with their running jobs and lease duration.'),
  )
    .addHelpText(
      'after',
      `
Examples:
  quorate worker list --watch
  quorate worker list --json | jq '[.workers[] | select(.type == "external")] | length'`,
    )
    .action(
      run(async (session, options: ListOptions) => {
        const client = await session.connect();
        return printPages(session, options, {
          read: (page) =>
            client.request(ListWorkersOutputSchema, (api, callOptions) => api.workers.list.query(page, callOptions)),
          merge: (previous, next) => ({ ...next, workers: [...previous.workers, ...next.workers] }),
          view: ({ workers, nextCursor }) =>
            formatWorkers(workers, session.terminal.now()) + formatNextPageHint('worker list', nextCursor),
        });
      }),
    );

/** The `quorate worker` command group. */
export const workerCommand: CommandFactory = (run) =>
  defineCommand(
    'worker',
    'Inspect the workers that run jobs, both on replicas and in your own applications.',
  ).addCommand(workerListCommand(run));
