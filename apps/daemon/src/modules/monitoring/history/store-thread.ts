/** Runs the history store in a thread, so that a slow or hung disk never blocks the replica's event loop. */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { AppError } from '@quorate/core/errors/app-error';
import { raceAbort } from '@quorate/kit/abort';
import type { Logger } from '@quorate/kit/logger';
import type { StoreOperations, StoreReply, StoreRequest, StoreSettings } from './store';

export type ThreadDeps = {
  readonly logger: Pick<Logger, 'warn'>;
  /** Returns the bundled source of `store-program.ts`. */
  readonly loadProgram: () => Promise<string>;
};

/** Bounds the memory of the requests that wait for a hung disk. */
const MAX_PENDING_CALLS = 64;
const CLOSE_TIMEOUT_MS = 1_000;

const unavailableError = (reason: string): AppError =>
  new AppError('HISTORY_UNAVAILABLE', { message: `the metrics history of this host is unavailable: ${reason}` });

/** Creates the handle. The thread starts with the first call, and again after it has exited. */
export const createStoreThread = (settings: StoreSettings, { logger, loadProgram }: ThreadDeps) => {
  const pending = new Map<number, { resolve: (result: unknown) => void; reject: (error: AppError) => void }>();
  let worker: Worker | null = null;
  let lastId = 0;
  let isClosed = false;

  const start = (program: string): Worker => {
    const started = new Worker(program, { eval: true, workerData: settings, execArgv: [] });
    started.on('message', (reply: StoreReply) => {
      if (reply.kind === 'reset')
        return logger.warn({ reason: reply.message }, 'deleted the corrupt metrics history of this replica');
      if (reply.kind === 'result') pending.get(reply.id)?.resolve(reply.result);
      else pending.get(reply.id)?.reject(unavailableError(reply.message));
      pending.delete(reply.id);
    });
    started.on('error', (err) => logger.warn({ err }, 'the thread of the metrics history failed'));
    started.on('exit', () => {
      worker = null;
      for (const { reject } of pending.values()) reject(unavailableError('its thread has exited'));
      pending.clear();
    });
    return started;
  };

  return {
    /** Calls an operation of the store. Throws `HISTORY_UNAVAILABLE`. An aborted call still runs. */
    call: async <Name extends keyof StoreOperations>(
      operation: Name,
      args: Parameters<StoreOperations[Name]>,
      signal: AbortSignal,
    ): Promise<ReturnType<StoreOperations[Name]>> => {
      const program = await loadProgram();
      signal.throwIfAborted();
      if (isClosed) throw unavailableError('the host is stopping');
      if (pending.size >= MAX_PENDING_CALLS) throw unavailableError('too many requests are waiting for its disk');
      worker ??= start(program);
      lastId += 1;
      const id = lastId;
      const result = new Promise((resolve, reject) => pending.set(id, { resolve, reject }));
      worker.postMessage({ kind: 'call', id, operation, args } satisfies StoreRequest);
      return (await raceAbort(result, signal)) as ReturnType<StoreOperations[Name]>;
    },
    /** Closes the file after the pending calls. Does not wait for a hung disk. */
    close: async (): Promise<void> => {
      isClosed = true;
      const closing = worker;
      if (closing === null) return;
      closing.postMessage({ kind: 'close' } satisfies StoreRequest);
      await once(closing, 'exit', { signal: AbortSignal.timeout(CLOSE_TIMEOUT_MS) }).catch(() => closing.unref());
    },
  };
};
export type StoreThread = ReturnType<typeof createStoreThread>;
