// Implements `quorate job worker`, which lists the built-in and external workers that run jobs.

import { ListWorkersOutputSchema } from '@quorate/core/api/workers';
import type { CommandFactory } from '../usage/command-factory';
import { formatWorkers } from '../view/workers';
import { defineCommand } from './command';
import { definePagedListCommand } from './declared-commands';

const workerListCommand = definePagedListCommand({
  description: 'List built-in and external workers with their running jobs and lease duration.',
  examples: [
    'quorate job worker list --watch',
    `quorate job worker list --json | jq '[.workers[] | select(.type == "external")] | length'`,
  ],
  searchedFields: 'name, ID, type, job kinds or commands',
  output: ListWorkersOutputSchema,
  call: (api, page, callOptions) => api.workers.list.query(page, callOptions),
  format: ({ workers }, { terminal }) => formatWorkers(workers, terminal.now()),
});

export const workerCommand: CommandFactory = (run) =>
  defineCommand(
    'worker',
    'Inspect the workers that run jobs, both on replicas and in your own applications.',
  ).addCommand(workerListCommand(run));
