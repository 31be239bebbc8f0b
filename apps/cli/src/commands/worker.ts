import { ListWorkersOutputSchema } from '@quorate/core/api/workers';
import { olderLine } from '../view/table';
import { workersView } from '../view/workers';
import { type AddCommand, verb } from './command';
import { type ListOptions, showPages, withSearch } from './paging';

const workerListCommand: AddCommand = (run) =>
  withSearch(
    'name, ID, type, job kinds or commands',
    verb('list', 'List built-in and external workers with their running jobs and lease duration.'),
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
        return showPages(session, options, {
          read: (page) => client.ask(ListWorkersOutputSchema, (api, at) => api.workers.list.query(page, at)),
          join: (before, next) => ({ ...next, workers: [...before.workers, ...next.workers] }),
          view: ({ workers, nextCursor }) =>
            workersView(workers, session.terminal.now()) + olderLine('worker list', nextCursor),
        });
      }),
    );

/** `quorate worker …`. */
export const workerCommand: AddCommand = (run) =>
  verb('worker', 'Inspect the workers that run jobs, both on replicas and in your own applications.').addCommand(
    workerListCommand(run),
  );
