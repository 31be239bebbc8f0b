import { ListQueuesOutputSchema, type Queue, QueueSchema } from '@quorate/core/api/jobs';
import { ChangeQueueInputSchema, type DrainQueueOutput, DrainQueueOutputSchema } from '@quorate/core/api/queues';
import { parseDurationMs } from '@quorate/core/config/duration';
import { AppError } from '@quorate/core/errors/app-error';
import type { QuorateClient } from '../client';
import { queuesView, queueView } from '../view/queues';
import { oneLine } from '../view/table';
import { count } from '../view/words';
import { type AddCommand, checkInput, noun, show, verb, wholeNumber } from './command';
import { foundView, type ListOptions, withSearchAlone } from './paging';
import { watchPoll } from './watch';

/** The queue of this name. Throws NOT_FOUND. */
const findQueue = async (client: QuorateClient, wanted: string): Promise<Queue> => {
  const { queues } = await client.ask(ListQueuesOutputSchema, (api, at) => api.jobs.queues.query(undefined, at));
  const found = queues.find(({ name }) => name === wanted);
  if (found !== undefined) return found;
  throw new AppError('NOT_FOUND', {
    message: `queue ${JSON.stringify(wanted)} does not exist`,
    hint: 'Run "quorate queue list" to list the queues. A queue is created by its first job or by "quorate queue set".',
    data: { wanted },
  });
};

/** One call waits no longer: so that a person sees that it goes on. */
const CALL_MS = 5_000;

const queueDrainCommand: AddCommand = (run) =>
  verb(
    'drain',
    'Pause a queue and wait for its running jobs to finish. The queue stays paused. Requires the operator role.',
    ['quorate queue drain mail', 'quorate queue drain mail --timeout 1m && echo drained'],
  )
    .argument('<queue>', 'queue name, as shown by "quorate queue list"')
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
          const wait = `${Math.round(Math.max(0, Math.min(CALL_MS, deadline - performance.now())))}ms`;
          const drained: DrainQueueOutput = await client.ask(DrainQueueOutputSchema, (api, at) =>
            api.queues.drain.mutate({ name, wait }, at),
          );
          if (drained.isDrained)
            return show(session, drained, () => `queue ${oneLine(name)} is paused and has no running jobs\n`);
          const running = `${count(drained.running, 'job')} ${drained.running === 1 ? 'is' : 'are'} still running`;
          if (performance.now() >= deadline)
            throw new AppError('TIMEOUT', {
              message: `queue ${name} is paused, but ${running}`,
              hint: 'Run the command again to keep waiting. To list the jobs, run "quorate job list --phase running --queue NAME".',
            });
          if (!session.isJson) session.terminal.err(`queue ${oneLine(name)} is paused; ${running}\n`);
        }
      }),
    );

const queueListCommand: AddCommand = (run) =>
  withSearchAlone(
    'name, state ("paused") or job kinds without a worker',
    verb('list', 'List queues with their job counts and concurrency limits.', [
      'quorate queue list --watch',
      `quorate queue list --json | jq '.queues[] | {name, waiting: .counts.queued}'`,
    ]),
  )
    .option('--watch', 'keep refreshing the output until interrupted')
    .action(
      run(async (session, { watch, search }: Pick<ListOptions, 'search' | 'watch'>) => {
        const client = await session.connect();
        const read = () =>
          client.ask(ListQueuesOutputSchema, (api, at) => api.jobs.queues.query(search ? { search } : undefined, at));
        const view = (list: { readonly queues: readonly Queue[] }): string =>
          foundView(queuesView(list), list.queues.length, search);
        if (watch === true) return watchPoll(session, read, view);
        const list = await read();
        return show(session, list, () => view(list));
      }),
    );

const queuePauseCommand: AddCommand = (run) =>
  verb('pause', 'Pause a queue. Running jobs continue, but no new jobs start. Requires the operator role.', [
    'quorate queue pause mail',
  ])
    .argument('<queue>', 'queue name, as shown by "quorate queue list"')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const queue = await client.ask(QueueSchema, (api, at) => api.queues.pause.mutate({ name }, at));
        show(
          session,
          queue,
          () => `paused queue ${oneLine(queue.name)} (${count(queue.counts.running ?? 0, 'job')} still running)\n`,
        );
      }),
    );

const queueResumeCommand: AddCommand = (run) =>
  verb('resume', 'Resume a paused queue. Requires the operator role.', ['quorate queue resume mail'])
    .argument('<queue>', 'queue name, as shown by "quorate queue list"')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const queue = await client.ask(QueueSchema, (api, at) => api.queues.resume.mutate({ name }, at));
        show(
          session,
          queue,
          () => `resumed queue ${oneLine(queue.name)} (${count(queue.counts.queued ?? 0, 'job')} queued)\n`,
        );
      }),
    );

type SetOptions = { readonly clusterLimit?: string; readonly replicaLimit?: string };

const queueSetCommand: AddCommand = (run) =>
  verb(
    'set',
    "Set a queue's concurrency limits, and create the queue if it does not exist. Requires the operator role.",
    ['quorate queue set mail --cluster-limit 10', 'quorate queue set reports --cluster-limit none --replica-limit 1'],
  )
    .argument('<queue>', 'queue name, as shown by "quorate queue list"')
    .option('--cluster-limit <n>', 'maximum number of concurrent jobs in the whole cluster, or "none"')
    .option('--replica-limit <n>', 'maximum number of concurrent jobs on each replica, or "none"')
    .action(
      run(async (session, { clusterLimit, replicaLimit }: SetOptions, [name = '']) => {
        if (clusterLimit === undefined && replicaLimit === undefined)
          throw new AppError('INVALID_INPUT', {
            message: 'no changes were specified',
            hint: 'Specify --cluster-limit or --replica-limit.',
          });
        const input = checkInput(ChangeQueueInputSchema, {
          name,
          ...(clusterLimit === undefined ? {} : { cluster: limitOf('--cluster-limit', clusterLimit) }),
          ...(replicaLimit === undefined ? {} : { replica: limitOf('--replica-limit', replicaLimit) }),
        });
        const client = await session.connect();
        const queue = await client.ask(QueueSchema, (api, at) => api.queues.change.mutate(input, at));
        show(session, queue, () => queueView(queue));
      }),
    );

const limitOf = (option: string, text: string): number | null => (text === 'none' ? null : wholeNumber(option, text));

const queueShowCommand: AddCommand = (run) =>
  verb('show', "Show a queue's state, job counts and concurrency limits.", [
    'quorate queue show default',
    'quorate queue show mail --watch',
  ])
    .argument('<queue>', 'queue name, as shown by "quorate queue list"')
    .option('--watch', 'keep refreshing the output until interrupted')
    .action(
      run(async (session, { watch }: { readonly watch?: boolean }, [name = '']) => {
        const client = await session.connect();
        const read = () => findQueue(client, name);
        if (watch === true) return watchPoll(session, read, queueView);
        const queue = await read();
        return show(session, queue, () => queueView(queue));
      }),
    );
/** `quorate queue …`. */
export const queueCommand = noun('queue', 'Inspect and pause job queues, and set their concurrency limits.', [
  queueListCommand,
  queueShowCommand,
  queueSetCommand,
  queuePauseCommand,
  queueResumeCommand,
  queueDrainCommand,
]);
