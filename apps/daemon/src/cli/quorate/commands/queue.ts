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
    message: `there is no queue ${JSON.stringify(wanted)}`,
    hint: 'See "quorate queue list". A queue begins with its first job, or with "quorate queue set".',
    data: { wanted },
  });
};

/** One call waits no longer: so that a person sees that it goes on. */
const CALL_MS = 5_000;

const queueDrainCommand: AddCommand = (run) =>
  verb('drain', 'Pause a queue and wait until nothing of it runs any more. It stays paused. Needs the role operator.', [
    'quorate queue drain mail',
    'quorate queue drain mail --timeout 1m && echo nothing runs',
  ])
    .argument('<queue>', 'name, as "quorate queue list" shows it')
    .option('--timeout <duration>', 'wait no longer than this: 30s, 10m; the queue stays paused', '10m')
    .action(
      run(async (session, { timeout }: { readonly timeout: string }, [name = '']) => {
        const timeoutMs = parseDurationMs(timeout);
        if (timeoutMs === null) throw new AppError('INVALID_INPUT', { message: `--timeout ${JSON.stringify(timeout)} is not a duration` });
        const client = await session.connect();
        const deadline = performance.now() + timeoutMs;
        for (;;) {
          const wait = `${Math.round(Math.max(0, Math.min(CALL_MS, deadline - performance.now())))}ms`;
          const drained: DrainQueueOutput = await client.ask(DrainQueueOutputSchema, (api, at) => api.queues.drain.mutate({ name, wait }, at));
          if (drained.isDrained) return show(session, drained, () => `${oneLine(name)} is paused, and nothing of it runs\n`);
          const running = `${count(drained.running, 'job')} of it still run${drained.running === 1 ? 's' : ''}`;
          if (performance.now() >= deadline)
            throw new AppError('TIMEOUT', {
              message: `${name} is paused, but ${running}`,
              hint: 'Repeat to go on waiting; see them with "quorate job list --phase running --queue …".',
            });
          if (!session.isJson) session.terminal.err(`${oneLine(name)} is paused; ${running}\n`);
        }
      }),
    );

const queueListCommand: AddCommand = (run) =>
  withSearchAlone(
    'name, "paused" or kinds that no worker takes',
    verb('list', 'List queues with their jobs per phase and their limits.', [
      'quorate queue list --watch',
      `quorate queue list --json | jq '.queues[] | {name, waiting: .counts.queued}'`,
    ]),
  )
    .option('--watch', 'go on showing them until interrupted')
    .action(
      run(async (session, { watch, search }: Pick<ListOptions, 'search' | 'watch'>) => {
        const client = await session.connect();
        const read = () => client.ask(ListQueuesOutputSchema, (api, at) => api.jobs.queues.query(search ? { search } : undefined, at));
        const view = (list: { readonly queues: readonly Queue[] }): string => foundView(queuesView(list), list.queues.length, search);
        if (watch === true) return watchPoll(session, read, view);
        const list = await read();
        return show(session, list, () => view(list));
      }),
    );

const queuePauseCommand: AddCommand = (run) =>
  verb('pause', 'Let nothing of a queue begin any more; what runs goes on, new jobs wait. Needs the role operator.', ['quorate queue pause mail'])
    .argument('<queue>', 'name, as "quorate queue list" shows it')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const queue = await client.ask(QueueSchema, (api, at) => api.queues.pause.mutate({ name }, at));
        show(session, queue, () => `${oneLine(queue.name)} is paused; jobs of it that run: ${queue.counts.running ?? 0}\n`);
      }),
    );

const queueResumeCommand: AddCommand = (run) =>
  verb('resume', 'Let a paused queue go on. Needs the role operator.', ['quorate queue resume mail'])
    .argument('<queue>', 'name, as "quorate queue list" shows it')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const queue = await client.ask(QueueSchema, (api, at) => api.queues.resume.mutate({ name }, at));
        show(session, queue, () => `${oneLine(queue.name)} goes on; jobs of it that wait: ${queue.counts.queued ?? 0}\n`);
      }),
    );

type SetOptions = { readonly clusterLimit?: string; readonly replicaLimit?: string };

const queueSetCommand: AddCommand = (run) =>
  verb('set', 'Limit how many jobs of a queue may run at once; makes the queue when it is new. Needs the role operator.', [
    'quorate queue set mail --cluster-limit 10',
    'quorate queue set reports --cluster-limit none --replica-limit 1',
  ])
    .argument('<queue>', 'name, as "quorate queue list" shows it')
    .option('--cluster-limit <n>', 'in the whole cluster, or "none"')
    .option('--replica-limit <n>', 'on one replica, or "none"')
    .action(
      run(async (session, { clusterLimit, replicaLimit }: SetOptions, [name = '']) => {
        if (clusterLimit === undefined && replicaLimit === undefined)
          throw new AppError('INVALID_INPUT', { message: 'there is nothing to change', hint: 'Give --cluster-limit or --replica-limit.' });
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
  verb('show', 'Show a queue: its jobs per phase, its limits, whether it is paused.', ['quorate queue show default', 'quorate queue show mail --watch'])
    .argument('<queue>', 'name, as "quorate queue list" shows it')
    .option('--watch', 'go on showing it until interrupted')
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
export const queueCommand = noun('queue', 'Queues: how many jobs each has in which phase, and how many may run at once.', [
  queueListCommand,
  queueShowCommand,
  queueSetCommand,
  queuePauseCommand,
  queueResumeCommand,
  queueDrainCommand,
]);
