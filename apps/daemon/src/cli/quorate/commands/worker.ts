import { ListWorkersOutputSchema } from '@quorate/core/api/workers';
import { olderLine } from '../view/table';
import { workersView } from '../view/workers';
import { type AddCommand, verb } from './command';
import { type ListOptions, showPages, withSearch } from './paging';

const workerListCommand: AddCommand = (run) =>
  withSearch(
    'name, id, type, kinds or commands',
    verb('list', 'List workers, those of the replicas and those from outside: how many jobs each runs, and how long it may be silent.'),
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
          view: ({ workers, nextCursor }) => workersView(workers, session.terminal.now()) + olderLine('worker list', nextCursor),
        });
      }),
    );

/** `quorate worker …`. */
export const workerCommand: AddCommand = (run) =>
  verb('worker', 'Workers: the replicas and the programs of your own that run jobs.').addCommand(workerListCommand(run));
