/**
 * Uses Quorate and BullMQ through their public client libraries, as an application does. Every option that is not set
 * here has the library's default value.
 */
import { pathToFileURL } from 'node:url';
import * as z from 'zod';
import { benchJobsDir } from '../paths';
import { loadPeer } from '../peers/load-peer';
import { log } from '../report';
import type { CaseJobOptions } from './cases';

/** The connection options of a queue. They are passed to the producer and the worker as JSON. */
export type QueueTarget = QuorateTarget | BullMqTarget;
type QuorateTarget = { readonly product: 'quorate'; readonly endpoints: readonly string[]; readonly token: string };
type BullMqTarget = { readonly product: 'bullmq'; readonly connection: object };

/** A job's payload. `at` is the time of the enqueue call on the host's monotonic clock, in microseconds. */
export type Payload = z.infer<typeof PayloadSchema>;
type Handler = (payload: Payload) => Promise<null>;
type Closable = { readonly close: () => Promise<unknown> };

/** The producer of one queue. `enqueue` resolves when the server has stored the job. */
export type Producer = Closable & { readonly enqueue: (payload: Payload, options: CaseJobOptions) => Promise<unknown> };

type QuorateLibrary = typeof import('@quorate/client/package-entry');
type BullMqQueue = Closable & {
  readonly add: (name: string, data: Payload, options: object) => Promise<unknown>;
  readonly getCompletedCount: () => Promise<number>;
};
type BullMqLibrary = {
  readonly Queue: new (name: string, options: { connection: object }) => BullMqQueue;
  readonly Worker: new (
    name: string,
    run: (job: { data: Payload }) => Promise<null>,
    options: { connection: object; concurrency: number },
  ) => Closable;
};

/** The number of jobs that the worker process runs concurrently, in all its queues together. */
export const WORKER_CONCURRENCY = 100;
const JOB_KIND = 'bench.run';
const PayloadSchema = z.object({ at: z.number(), text: z.string() });

/** Connects one producer for each queue. Quorate's producers share a client. */
export const connectProducers = async (target: QueueTarget, names: readonly string[]): Promise<Producer[]> => {
  if (target.product === 'bullmq') {
    const queues = await Promise.all(names.map((name) => openBullMqQueue(target, name)));
    return queues.map(
      (queue): Producer => ({
        enqueue: (payload, options) => queue.add(JOB_KIND, payload, toBullMqOptions(options)),
        close: () => queue.close(),
      }),
    );
  }
  return (await openQuorateQueues(target, names)).map(
    (queue): Producer => ({
      enqueue: (payload, options) => queue.enqueue(payload, toQuorateOptions(options)),
      close: async () => undefined,
    }),
  );
};

/** Starts a worker for each queue, which calls `handler` for each job. A fatal error of Quorate's ends this process. */
export const startWorkers = async (
  target: QueueTarget,
  names: readonly string[],
  handler: Handler,
): Promise<Closable[]> => {
  const concurrency = WORKER_CONCURRENCY / names.length;
  if (target.product === 'bullmq') {
    const { Worker } = await loadPeer<BullMqLibrary>('bullmq');
    const { connection } = target;
    return names.map((name) => new Worker(name, ({ data }) => handler(data), { connection, concurrency }));
  }
  const { createWorker } = await loadQuorateLibrary();
  return (await openQuorateQueues(target, names)).map((queue) => {
    const worker = createWorker(queue, handler, {
      concurrency,
      onError: ({ code, message }) => log(`bench:jobs    the worker reported ${code}: ${message}`),
    });
    worker.closed.catch((error: unknown) => {
      log(`bench:jobs    the worker failed: ${String(error)}`);
      process.exit(1);
    });
    return worker;
  });
};

export const openBullMqQueue = async ({ connection }: BullMqTarget, name: string): Promise<BullMqQueue> => {
  const { Queue } = await loadPeer<BullMqLibrary>('bullmq');
  return new Queue(name, { connection });
};

const openQuorateQueues = async ({ endpoints, token }: QuorateTarget, names: readonly string[]) => {
  const { createQuorateClient, createQueue } = await loadQuorateLibrary();
  const client = createQuorateClient({ endpoints, credentials: token });
  return names.map((queue) => createQueue(client, { kind: JOB_KIND, queue, payload: PayloadSchema }));
};

const toQuorateOptions = ({ ownId, uniqueKey, delayMs, priority }: CaseJobOptions) => ({
  ...(ownId === undefined ? {} : { idempotencyKey: ownId }),
  ...(uniqueKey === undefined ? {} : { uniqueKey }),
  ...(delayMs === undefined ? {} : { delay: delayMs }),
  ...(priority === undefined ? {} : { priority }),
});

/** BullMQ's priorities start at 1. */
const toBullMqOptions = ({ ownId, uniqueKey, delayMs, priority }: CaseJobOptions): object => ({
  ...(ownId === undefined ? {} : { jobId: ownId }),
  ...(uniqueKey === undefined ? {} : { deduplication: { id: uniqueKey } }),
  ...(delayMs === undefined ? {} : { delay: delayMs }),
  ...(priority === undefined ? {} : { priority: priority + 1 }),
});

/** Imports the bundle of the npm package `quorate-client`, which `scripts/bench-jobs.mjs` builds. */
const loadQuorateLibrary = async (): Promise<QuorateLibrary> =>
  (await import(pathToFileURL(benchJobsDir('quorate-client.mjs')).href)) as QuorateLibrary;
