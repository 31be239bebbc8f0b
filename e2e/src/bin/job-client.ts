/**
 * A producer or worker process of the `client-library` drill. It uses only the public API of the client library, and
 * records what it observes. Node.js writes to a file synchronously, so no recorded event is lost in a crash.
 */
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { createQueue, createQuorateClient, createWorker, toClientError } from '@quorate/client/package-entry';
import {
  type ClientEvent,
  FLOOD_CALLS,
  JOB_KIND,
  JOB_QUEUE,
  PayloadSchema,
  ResultSchema,
  TaskSchema,
  TriggerSchema,
  WORKER_CONCURRENCY,
} from '../traffic/job-client-protocol';

/**
 * A producer makes this many concurrent calls in each interval. Every fourth call has its own idempotency key. Of the
 * other calls, every third has a unique key and every fifth is delayed.
 */
const LOAD = { calls: 20, intervalMs: 300, keyedEvery: 4, uniqueEvery: 3, delayedEvery: 5, delayMs: 500 } as const;
const RETRY_DELAY_MS = 500;
/** Handlers are short, so that a worker prefetches jobs. */
const HANDLER_MS = 10;
/** The shortest lease that the API allows. */
const LEASE_SECONDS = 5;
/** The large jobs of a flood add up to about four times the client's buffer. */
const LARGE_JOBS = { count: 1_300, bytes: 200_000 } as const;

const task = TaskSchema.parse(JSON.parse(process.argv[2] ?? ''));
const client = createQuorateClient({ endpoints: task.endpoints, credentials: readFileSync(task.tokenFile, 'utf8') });
const queue = createQueue(client, { kind: JOB_KIND, queue: JOB_QUEUE, payload: PayloadSchema, result: ResultSchema });

const record = (event: ClientEvent): void => void process.stdout.write(`${JSON.stringify(event)}\n`);

type CallOptions = NonNullable<Parameters<typeof queue.enqueue>[1]> & { readonly padding?: string };

/**
 * Makes one call and records its outcome. Resolves to true if the job was acknowledged. The function does not use
 * `await`, which would keep the payload in memory and distort the measurement of a flood.
 */
const enqueue = (call: string, { padding, ...options }: CallOptions = {}): Promise<boolean> =>
  queue.enqueue(padding === undefined ? { call } : { call, padding }, options).then(
    ({ id, isNew }) => {
      record({ type: 'acknowledged', call, id, isNew });
      return true;
    },
    (thrown: unknown) => {
      const { code, data } = toClientError(thrown);
      record({ type: 'failed', call, code, mayBeApplied: data['mayBeApplied'] === true });
      return false;
    },
  );

const enqueueUntilAcknowledged = async (call: string): Promise<void> => {
  while (!(await enqueue(call, { idempotencyKey: call }))) await sleep(RETRY_DELAY_MS);
};

/** Starts calls at a constant rate, whether or not the earlier calls have finished. */
const produce = async (): Promise<void> => {
  let isStopped = false;
  process.once('SIGTERM', () => {
    isStopped = true;
  });
  const calls: Promise<unknown>[] = task.repeat.map(enqueueUntilAcknowledged);
  while (!isStopped) {
    for (let index = 0; index < LOAD.calls; index += 1) {
      const call = `${task.name}.${calls.length}`;
      const uniqueKey = index % LOAD.uniqueEvery === 0 ? call : undefined;
      const delay = index % LOAD.delayedEvery === 0 ? LOAD.delayMs : undefined;
      calls.push(index % LOAD.keyedEvery === 0 ? enqueueUntilAcknowledged(call) : enqueue(call, { uniqueKey, delay }));
    }
    await sleep(LOAD.intervalMs);
  }
  await Promise.all(calls);
};

const measureMemory = (): number => {
  globalThis.gc?.();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
};

/**
 * Enqueues many small jobs, and then fills the buffer with large jobs. The large calls are aborted after the memory has
 * been measured, because storing them would only make the drill slow.
 */
const flood = async (): Promise<void> => {
  const calls = Array.from({ length: FLOOD_CALLS }, (_, index) => enqueue(`${task.name}.small.${index}`));
  const bytesBefore = measureMemory();
  const controllers = Array.from({ length: LARGE_JOBS.count }, () => new AbortController());
  for (const [index, { signal }] of controllers.entries()) {
    const padding = Buffer.alloc(LARGE_JOBS.bytes, `${index} `).toString();
    calls.push(enqueue(`${task.name}.large.${index}`, { padding, signal }));
    await nextTurn();
  }
  const offeredBytes = LARGE_JOBS.count * LARGE_JOBS.bytes;
  record({ type: 'flooded', offeredBytes, retainedBytes: measureMemory() - bytesBefore });
  for (const controller of controllers) controller.abort();
  await Promise.all(calls);
};

const readTrigger = () =>
  existsSync(task.triggerFile) ? TriggerSchema.parse(JSON.parse(readFileSync(task.triggerFile, 'utf8'))) : null;

/** Runs jobs. The handler ignores its abort signal, so it also returns a result after the lease is lost. */
const work = async (): Promise<void> => {
  let hasTriggered = false;
  const worker = createWorker(
    queue,
    async (_payload, { id, fence }) => {
      record({ type: 'started', worker: task.name, id, fence });
      const trigger = hasTriggered ? null : readTrigger();
      if (trigger?.jobId === id) {
        hasTriggered = true;
        process.kill(process.pid, trigger.signal);
      } else {
        await sleep(HANDLER_MS);
      }
      return { worker: task.name, fence };
    },
    {
      name: task.name,
      concurrency: WORKER_CONCURRENCY,
      leaseSeconds: LEASE_SECONDS,
      onError: (thrown) => {
        const { code, message } = toClientError(thrown);
        record({ type: 'error', code, message });
      },
    },
  );
  await Promise.race([once(process, 'SIGTERM'), worker.closed]);
  await worker.close();
};

await { producer: produce, flooder: flood, worker: work }[task.role]();
