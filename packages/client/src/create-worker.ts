/** Starts workers for typed queues. `runWorker` in `worker.ts` claims the jobs and reports their outcomes. */
import { toClientError } from './client-error';
import { createOptionCheck } from './known-options';
import type { CreateHandler, CreateWorker, Json, QuorateError } from './published';
import { andThen, toJsonText, validate } from './validate';
import { runWorker } from './worker';
import type { WorkerApi, WorkerHandler } from './worker-api';

const CLOSE_TIMEOUT_MS = 30_000;
/** The longest delay that `setTimeout` supports. A longer delay would fire immediately. */
const MAX_TIMER_MS = 2 ** 31 - 1;
const WORKER_OPTIONS = ['name', 'concurrency', 'prefetch', 'leaseSeconds', 'graceMs', 'onError'];
const checkWorkerOptions = createOptionCheck('createWorker', WORKER_OPTIONS);

/** A handler throws this error to fail its job without further attempts. The job stores the code and the hint. */
export class NonRetryableError extends Error {
  readonly isFinal = true;
  readonly code: string;
  readonly hint: string | undefined;

  constructor(
    message: string,
    options: { readonly code?: string; readonly hint?: string; readonly cause?: unknown } = {},
  ) {
    super(message, options);
    this.name = 'NonRetryableError';
    this.code = options.code ?? 'FAILED';
    this.hint = options.hint;
  }
}

/**
 * Adds a queue's validation to a handler. An invalid payload or result fails the job with `INVALID_INPUT` and without
 * further attempts. The result is stored as the handler returned it, because `waitForResult` applies the transforms.
 */
export const createHandler: CreateHandler = ({ kind, schemas }, handler) => {
  const payloadSubject = { kind, part: 'payload' } as const;
  const resultSubject = { kind, part: 'result' } as const;
  return async (stored, run) => {
    const checked = schemas.payload === undefined ? stored : validate(schemas.payload, stored, payloadSubject);
    const result = await andThen(checked, (payload) => handler(payload, run));
    if (schemas.result !== undefined)
      await validate(schemas.result, JSON.parse(toJsonText(result, resultSubject)), resultSubject);
    return result as Json | undefined;
  };
};

/** Starts a worker that runs the jobs of a queue. `Worker` in `published.ts` documents how the worker stops. */
export const createWorker: CreateWorker = (queue, handler, options = {}) => {
  checkWorkerOptions(options);
  const { name, onError = printError, ...limits } = options;
  const draining = new AbortController();
  const stopping = new AbortController();
  const closed = runWorker({
    ...limits,
    client: queue.client as { readonly api: WorkerApi },
    name: name ?? queue.kind,
    kinds: { [queue.kind]: createHandler(queue, handler) as WorkerHandler },
    queues: [queue.name],
    signal: stopping.signal,
    drainSignal: draining.signal,
    onError: (thrown) => onError(toClientError(thrown)),
  }).catch((thrown: unknown) => Promise.reject(toClientError(thrown)));
  return {
    closed,
    close: ({ timeoutMs = CLOSE_TIMEOUT_MS } = {}) => {
      draining.abort();
      const timer = setTimeout(() => stopping.abort(), Math.min(timeoutMs, MAX_TIMER_MS));
      return closed.finally(() => clearTimeout(timer));
    },
  };
};

const printError = ({ code, message }: QuorateError): void => {
  // biome-ignore lint/suspicious/noConsole: A worker that cannot reach the cluster must not retry silently.
  console.error(`Quorate worker: ${code}: ${message}`);
};
