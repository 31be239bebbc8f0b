/**
 * Uses Quorate and BullMQ through their public client libraries, as an application does. Every option that is not set
 * here has the library's default value.
 */
import { pathToFileURL } from 'node:url';
import { z } from 'zod';
import { benchJobsDir } from '../paths';
import { loadPeer } from '../peers/load-peer';
import { log } from '../report';

/** The connection options of a queue. They are passed to the producer and the worker as JSON. */
export type QueueTarget = QuorateTarget | BullMqTarget;
type QuorateTarget = { readonly product: 'quorate'; readonly endpoints: readonly string[]; readonly token: string };
type BullMqTarget = { readonly product: 'bullmq'; readonly connection: object };

/** A job's payload. `at` is the time of the enqueue call on the host's monotonic clock, in microseconds. */
export type Payload = z.infer<typeof PayloadSchema>;
type Handler = (payload: Payload) => Promise<null>;
type Closable = { readonly close: () => Promise<unknown> };

/** A producer. `enqueue` resolves when the server has stored the job. */
export type Producer = Closable & { readonly enqueue: (payload: Payload) => Promise<unknown> };

type QuorateLibrary = typeof import('@quorate/client/package-entry');
type BullMqQueue = Closable & {
  readonly add: (name: string, data: Payload) => Promise<unknown>;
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

/** The benchmark has its own queue, so that the count of finished jobs excludes Quorate's built-in jobs. */
export const QUEUE_NAME = 'bench';
/** The number of jobs that the worker runs concurrently. */
export const WORKER_CONCURRENCY = 100;
const JOB_KIND = 'bench.run';
const PayloadSchema = z.object({ at: z.number(), text: z.string() });

export const connectProducer = async (target: QueueTarget): Promise<Producer> => {
  if (target.product === 'bullmq') {
    const queue = await openBullMqQueue(target);
    return { enqueue: (payload) => queue.add(JOB_KIND, payload), close: () => queue.close() };
  }
  const queue = await openQuorateQueue(target);
  return { enqueue: (payload) => queue.enqueue(payload), close: async () => undefined };
};

/** Starts a worker that calls `handler` for each job. A fatal error of Quorate's worker ends this process. */
export const startWorker = async (target: QueueTarget, handler: Handler): Promise<Closable> => {
  const concurrency = WORKER_CONCURRENCY;
  if (target.product === 'bullmq') {
    const { Worker } = await loadPeer<BullMqLibrary>('bullmq');
    return new Worker(QUEUE_NAME, ({ data }) => handler(data), { connection: target.connection, concurrency });
  }
  const { createWorker } = await loadQuorateLibrary();
  const worker = createWorker(await openQuorateQueue(target), handler, {
    concurrency,
    onError: ({ code, message }) => log(`bench:jobs    the worker reported ${code}: ${message}`),
  });
  worker.closed.catch((error: unknown) => {
    log(`bench:jobs    the worker failed: ${String(error)}`);
    process.exit(1);
  });
  return worker;
};

export const openBullMqQueue = async ({ connection }: BullMqTarget): Promise<BullMqQueue> => {
  const { Queue } = await loadPeer<BullMqLibrary>('bullmq');
  return new Queue(QUEUE_NAME, { connection });
};

const openQuorateQueue = async ({ endpoints, token }: QuorateTarget) => {
  const { createQuorateClient, createQueue } = await loadQuorateLibrary();
  const client = createQuorateClient({ endpoints, credentials: token });
  return createQueue(client, { kind: JOB_KIND, queue: QUEUE_NAME, payload: PayloadSchema });
};

/** Imports the bundle of the npm package `quorate-client`, which `scripts/bench-jobs.mjs` builds. */
const loadQuorateLibrary = async (): Promise<QuorateLibrary> =>
  (await import(pathToFileURL(benchJobsDir('quorate-client.mjs')).href)) as QuorateLibrary;
