// Implements `quorate job queue`, which inspects, pauses and drains job queues and sets their limits and retention.

import { ListQueuesOutputSchema, type Queue, QueueSchema } from '@quorate/core/api/jobs';
import { ChangeQueueInputSchema, type DrainQueueOutput, DrainQueueOutputSchema } from '@quorate/core/api/queues';
import { AppError } from '@quorate/core/errors/app-error';
import { parseDurationMs } from '@quorate/core/text/duration';
import { parseJobDurationMs } from '@quorate/core/text/job-duration';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { QuorateClient } from '../client';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { count } from '../view/format';
import { formatQueue, formatQueues } from '../view/queues';
import { defineCommand, defineCommandGroup, parseWholeNumber, printResult, validateInput } from './command';
import { defineListCommand, WATCH_OPTION } from './declared-commands';
import { formatFilteredList, searchOption } from './paging';
import { watchByPolling } from './watch';

/**
 * Finds a queue by name.
 * @throws AppError `NOT_FOUND` if the queue does not exist.
 */
const findQueue = async (client: QuorateClient, queueName: string): Promise<Queue> => {
  const { queues } = await client.request(ListQueuesOutputSchema, (api, callOptions) =>
    api.jobs.queues.query(undefined, callOptions),
  );
  const found = queues.find(({ name }) => name === queueName);
  if (found !== undefined) return found;
  throw new AppError('NOT_FOUND', {
    message: `queue ${JSON.stringify(queueName)} does not exist`,
    hint: 'Run "quorate job queue list" to list the queues. A queue is created by its first job or by "quorate job queue set".',
    data: { desired: queueName },
  });
};

/** The longest time that one drain request waits, so that the command can print progress between requests. */
const MAX_REQUEST_WAIT_MS = 5_000;

const queueDrainCommand: CommandFactory = (run) =>
  defineCommand(
    '--drain',
    'Pause a queue and wait for its running jobs to finish. The queue stays paused. Requires the operator role.',
    ['quorate job queue set --drain mail', 'quorate job queue set --drain mail --timeout 1m && echo drained'],
  )
    .argument('<queue>', 'queue name, as shown by "quorate job queue list"')
    .option(
      '--timeout <duration>',
      'maximum time to wait, such as 30s or 10m (the queue stays paused on timeout)',
      '10m',
    )
    .action(
      run(async (session, { timeout }: { readonly timeout: string }, [name = '']) => {
        const timeoutMs = parseDurationMs(timeout);
        if (timeoutMs === null)
          throw new AppError('INVALID_INPUT', {
            message: `--timeout ${JSON.stringify(timeout)} is not a valid duration`,
          });
        const client = await session.connect();
        const deadline = performance.now() + timeoutMs;
        for (;;) {
          const wait = `${Math.round(Math.max(0, Math.min(MAX_REQUEST_WAIT_MS, deadline - performance.now())))}ms`;
          const drained: DrainQueueOutput = await client.request(DrainQueueOutputSchema, (api, callOptions) =>
            api.queues.drain.mutate({ name, wait }, callOptions),
          );
          if (drained.isDrained)
            return printResult(
              session,
              drained,
              () => `queue ${sanitizeLine(name)} is paused and has no running jobs\n`,
            );
          const running = `${count(drained.running, 'job')} ${drained.running === 1 ? 'is' : 'are'} still running`;
          if (performance.now() >= deadline)
            throw new AppError('TIMEOUT', {
              message: `queue ${name} is paused, but ${running}`,
              hint: 'Run the command again to keep waiting. To list the jobs, run "quorate job list --phase running --queue NAME".',
            });
          if (!session.isJson) session.terminal.err(`queue ${sanitizeLine(name)} is paused; ${running}\n`);
        }
      }),
    );

const queueListCommand = defineListCommand({
  description: 'List queues with their job counts and concurrency limits.',
  examples: [
    'quorate job queue list --watch',
    `quorate job queue list --json | jq '.queues[] | {name, waiting: .counts.queued}'`,
  ],
  options: [searchOption('name, state ("paused") or job kinds without a worker'), WATCH_OPTION],
  output: ListQueuesOutputSchema,
  call: (api, { search }, callOptions) => api.jobs.queues.query(search ? { search } : undefined, callOptions),
  format: (list, _session, { search }) => formatFilteredList(formatQueues(list), list.queues.length, search),
});

const queuePauseCommand: CommandFactory = (run) =>
  defineCommand('--pause', 'Pause a queue. Running jobs continue, but no new jobs start. Requires the operator role.', [
    'quorate job queue set --pause mail',
  ])
    .argument('<queue>', 'queue name, as shown by "quorate job queue list"')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const queue = await client.request(QueueSchema, (api, callOptions) =>
          api.queues.pause.mutate({ name }, callOptions),
        );
        printResult(
          session,
          queue,
          () => `paused queue ${sanitizeLine(queue.name)} (${count(queue.counts.running ?? 0, 'job')} still running)\n`,
        );
      }),
    );

const queueResumeCommand: CommandFactory = (run) =>
  defineCommand('--resume', 'Resume a paused queue. Requires the operator role.', [
    'quorate job queue set --resume mail',
  ])
    .argument('<queue>', 'queue name, as shown by "quorate job queue list"')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const queue = await client.request(QueueSchema, (api, callOptions) =>
          api.queues.resume.mutate({ name }, callOptions),
        );
        printResult(
          session,
          queue,
          () => `resumed queue ${sanitizeLine(queue.name)} (${count(queue.counts.queued ?? 0, 'job')} queued)\n`,
        );
      }),
    );

type SetOptions = Partial<
  Record<'clusterLimit' | 'replicaLimit' | 'succeededAge' | 'succeededCount' | 'failedAge' | 'failedCount', string>
>;

const queueSetCommand: CommandFactory = (run) =>
  defineCommand(
    'set',
    "Set a queue's concurrency limits and retention, and create the queue if it does not exist. Requires the operator role.",
    [
      'quorate job queue set mail --cluster-limit 10',
      'quorate job queue set reports --cluster-limit none --replica-limit 1',
      'quorate job queue set mail --succeeded-age 1h --succeeded-count 1000',
    ],
  )
    .argument('<queue>', 'queue name, as shown by "quorate job queue list"')
    .option('--cluster-limit <n>', 'maximum number of concurrent jobs in the whole cluster, or "none"')
    .option('--replica-limit <n>', 'maximum number of concurrent jobs on each replica, or "none"')
    .option('--succeeded-age <duration>', 'how long to keep successful jobs, such as 1h (initially 7d)')
    .option('--succeeded-count <n>', 'maximum number of successful jobs to keep, or "none"')
    .option('--failed-age <duration>', 'how long to keep failed and canceled jobs (initially 30d)')
    .option('--failed-count <n>', 'maximum number of failed and canceled jobs to keep, or "none"')
    .action(
      run(async (session, options: SetOptions, [name = '']) => {
        const { clusterLimit, replicaLimit } = options;
        const succeeded = toRetentionRule('succeeded', options.succeededAge, options.succeededCount);
        const failed = toRetentionRule('failed', options.failedAge, options.failedCount);
        const hasRetention = succeeded !== undefined || failed !== undefined;
        if (clusterLimit === undefined && replicaLimit === undefined && !hasRetention)
          throw new AppError('INVALID_INPUT', {
            message: 'no changes were specified',
            hint: 'Specify a limit such as --cluster-limit, or a retention such as --succeeded-age.',
          });
        const input = {
          name,
          ...(clusterLimit === undefined ? {} : { cluster: parseLimit('--cluster-limit', clusterLimit) }),
          ...(replicaLimit === undefined ? {} : { replica: parseLimit('--replica-limit', replicaLimit) }),
          ...(hasRetention ? { retention: { succeeded, failed } } : {}),
        };
        validateInput(ChangeQueueInputSchema, input);
        const client = await session.connect();
        const queue = await client.request(QueueSchema, (api, callOptions) =>
          api.queues.change.mutate(input, callOptions),
        );
        printResult(session, queue, () => formatQueue(queue));
      }),
    );

const parseLimit = (option: string, text: string): number | null =>
  text === 'none' ? null : parseWholeNumber(option, text);

const toRetentionRule = (group: string, age: string | undefined, limit: string | undefined) => {
  if (age === undefined && limit === undefined) return undefined;
  if (age !== undefined && (parseJobDurationMs(age) ?? 0) === 0)
    throw new AppError('INVALID_INPUT', {
      message: `--${group}-age must be a duration longer than 0, such as 15m, 6h or 7d, but is ${JSON.stringify(age)}`,
    });
  return { age, count: limit === undefined ? undefined : parseLimit(`--${group}-count`, limit) };
};

const queueShowCommand: CommandFactory = (run) =>
  defineCommand('show', "Show a queue's state, job counts, limits, retention and size.", [
    'quorate job queue show default',
    'quorate job queue show mail --watch',
  ])
    .argument('<queue>', 'queue name, as shown by "quorate job queue list"')
    .option('--watch', 'keep refreshing the output until interrupted')
    .action(
      run(async (session, { watch }: { readonly watch?: boolean }, [name = '']) => {
        const client = await session.connect();
        const read = () => findQueue(client, name);
        if (watch === true) return watchByPolling(session, read, formatQueue);
        const queue = await read();
        return printResult(session, queue, () => formatQueue(queue));
      }),
    );
export const queueCommand = defineCommandGroup(
  'queue',
  'Inspect and pause job queues, and set their concurrency limits and retention.',
  [
    queueListCommand,
    queueShowCommand,
    withForms(queueSetCommand, [queuePauseCommand, queueResumeCommand, queueDrainCommand]),
  ],
);
