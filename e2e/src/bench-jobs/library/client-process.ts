/**
 * The code of the producer process and the worker process of the library benchmark. The parent sends each load to both
 * processes. The producer responds when it has enqueued the jobs, and the worker responds when it has run them.
 */
import { randomBytes } from 'node:crypto';
import { on } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { listQueueNames, QUEUE_CASES, type QueueCaseName } from './cases';
import { connectProducers, type Payload, type QueueTarget, startWorkers } from './queue-clients';

export type ClientConfig = { readonly role: 'producer' | 'worker'; readonly target: QueueTarget };

/** `callers` concurrent callers enqueue `jobs` jobs in total, one per call. A caller waits `pauseMs` after a call. */
export type Load = { readonly jobs: number; readonly callers: number; readonly pauseMs: number };
/** The worker reports the time from each enqueue call to the handler's start, but only for a load with pauses. */
export type LoadResponse = { readonly startLatenciesMs: readonly number[] };

/** `open` switches a process to the queues of a case. */
export type ClientCommand = { readonly open: QueueCaseName } | Load;

type Role = { readonly run: (load: Load) => Promise<LoadResponse>; readonly close: () => Promise<unknown> };

/**
 * Responds to each of the parent's messages until the message "close" arrives, and then exits. The first message to the
 * parent signals that the process has started.
 */
export const runClientProcess = async ({ role: name, target }: ClientConfig): Promise<void> => {
  process.on('disconnect', () => process.exit(1));
  const createRole = name === 'producer' ? createProducerRole : createWorkerRole;
  let role: Role | null = null;
  const messages = on(process, 'message') as AsyncIterable<[ClientCommand | 'close']>;
  process.send?.('started');
  for await (const [message] of messages) {
    if (message === 'close') break;
    if ('open' in message) {
      await role?.close();
      role = await createRole(target, message.open);
      process.send?.('opened');
    } else {
      if (role === null) throw new Error('received a load before a case was opened');
      process.send?.(await role.run(message));
    }
  }
  await role?.close();
  process.exit(0);
};

const createProducerRole = async (target: QueueTarget, name: QueueCaseName): Promise<Role> => {
  const { payloadBytes, getOptions } = QUEUE_CASES[name];
  const producers = await connectProducers(target, listQueueNames(name));
  const emptyPayload: Payload = { at: nowMicros(), text: '' };
  const text = randomBytes(payloadBytes)
    .toString('hex')
    .slice(0, payloadBytes - JSON.stringify(emptyPayload).length);
  let number = 0;
  return {
    run: async ({ jobs, callers, pauseMs }) => {
      let remaining = jobs;
      const runCaller = async (): Promise<void> => {
        while (remaining > 0) {
          remaining -= 1;
          number += 1;
          await producers[number % producers.length]?.enqueue({ at: nowMicros(), text }, getOptions(number));
          if (pauseMs > 0) await sleep(pauseMs);
        }
      };
      await Promise.all(Array.from({ length: callers }, runCaller));
      return { startLatenciesMs: [] };
    },
    close: () => Promise.all(producers.map((producer) => producer.close())),
  };
};

const createWorkerRole = async (target: QueueTarget, name: QueueCaseName): Promise<Role> => {
  // A job can arrive before the message that announces its load, so the handler always records its job.
  const latenciesMs: number[] = [];
  let onJob = (): void => undefined;
  const workers = await startWorkers(target, listQueueNames(name), async ({ at }) => {
    latenciesMs.push((nowMicros() - at) / 1_000);
    onJob();
    return null;
  });
  return {
    run: async ({ jobs, pauseMs }) => {
      await new Promise<void>((resolve) => {
        onJob = () => {
          if (latenciesMs.length >= jobs) resolve();
        };
        onJob();
      });
      const startLatenciesMs = latenciesMs.splice(0);
      return { startLatenciesMs: pauseMs > 0 ? startLatenciesMs : [] };
    },
    close: () => Promise.all(workers.map((worker) => worker.close())),
  };
};

/** Reads the monotonic clock, which all processes of a Linux host share. */
const nowMicros = (): number => Number(process.hrtime.bigint() / 1_000n);
