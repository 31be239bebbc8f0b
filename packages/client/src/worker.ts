/**
 * Runs jobs of custom kinds in your own program. The worker registers, claims jobs, renews its lease and reports each
 * job's outcome.
 *
 * If no replica responds for longer than the lease, the handlers are aborted, but finished results are still reported.
 * If the lease is lost, the worker registers again. When the worker is stopped, it releases its jobs.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { toClientError } from './client-error';
import { type ClientPorts, platformPorts } from './ports';
import type { WorkerApi, WorkerHandler } from './worker-api';
import { FATAL_CODES, MAX_HELD_JOBS, pauseAfter, runSession, type SessionOptions } from './worker-session';

export type RunWorkerOptions = {
  /** The client that `createQuorateClient` returns. */
  readonly client: { readonly api: WorkerApi };
  /** The display name of the worker, such as a host or application name. */
  readonly name: string;
  readonly kinds: Readonly<Record<string, WorkerHandler>>;
  /** Claim jobs only from these queues. */
  readonly queues?: readonly string[];
  /** The maximum number of concurrent jobs. Default: 1. */
  readonly concurrency?: number;
  /**
   * The maximum number of jobs that are claimed before a handler is free. The worker prefetches only jobs that it
   * expects to start within 100 ms. Default: 400.
   */
  readonly prefetch?: number;
  /** Seconds without a heartbeat after which the jobs are reassigned. Default: 30. */
  readonly leaseSeconds?: number;
  /**
   * How long a handler may keep running after a timeout, a cancellation, a lost lease or a stop of the worker. After
   * that, the worker abandons the handler, reuses its slot and calls `onError`. Default: 5,000.
   */
  readonly graceMs?: number;
  /** Stops the worker and aborts its handlers. */
  readonly signal: AbortSignal;
  /** Stops the worker gracefully: it claims no more jobs, and lets its handlers finish unless `signal` aborts too. */
  readonly drainSignal?: AbortSignal;
  /** Called for every error, whether or not the worker retries. */
  readonly onError?: (error: unknown) => void;
  readonly ports?: Pick<ClientPorts, 'now' | 'sleep'>;
};

/**
 * Runs the worker until one of its signals aborts, and resolves after its jobs are released. Errors are retried.
 *
 * @throws The client's error if its code is `INVALID_INPUT`, `FORBIDDEN` or `UNAUTHENTICATED`.
 */
export const runWorker = async (given: RunWorkerOptions): Promise<void> => {
  const options = resolveOptions(given);
  const { draining, onError } = options;
  while (!draining.aborted) {
    try {
      await runSession(options);
    } catch (thrown) {
      if (draining.aborted) return;
      if (FATAL_CODES.has(toClientError(thrown).code)) {
        onError(thrown);
        throw thrown;
      }
      await pauseAfter(options, thrown, draining);
    }
  }
};

const resolveOptions = (options: RunWorkerOptions): SessionOptions => {
  const { client, name, kinds, queues, signal, drainSignal, onError, ports = platformPorts } = options;
  const { concurrency = 1, prefetch = 400, leaseSeconds = 30, graceMs = 5_000 } = options;
  requireInteger('concurrency', concurrency, 1);
  requireInteger('prefetch', prefetch, 0);
  return {
    api: client.api,
    name,
    kinds,
    queues,
    concurrency,
    prefetch,
    leaseSeconds,
    graceMs,
    draining: drainSignal === undefined ? signal : AbortSignal.any([signal, drainSignal]),
    stopping: signal,
    ports,
    onError: (error) => {
      try {
        onError?.(error);
      } catch {
        // A failing error callback must not stop the loops that keep the lease and report the outcomes.
      }
    },
  };
};

const requireInteger = (name: string, value: number, min: number): void => {
  if (Number.isInteger(value) && value >= min && value <= MAX_HELD_JOBS) return;
  throw new AppError('INVALID_INPUT', {
    message: `${name} must be an integer from ${min} to ${MAX_HELD_JOBS}, but it is ${value}`,
    hint: `Change the ${name} option of the worker.`,
  });
};
