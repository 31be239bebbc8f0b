/**
 * Combines concurrent `enqueue` calls into batch requests. Calls that are made in the same tick share a request. While
 * several requests are in flight, further calls wait and share the next one. No timer delays a call.
 */
import type { EnqueueBatchOutput } from '@quorate/core/api/jobs';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { type CallDeps, call } from './call';
import { JsonText, toReplicaError } from './exchange';
import { createMutationRequest, requireUnexpiredKey } from './idempotency-key';
import { onAbort } from './on-abort';
import { isMaybeAppliedError } from './unknown-outcome';

/** The job is included if the call asked for it. */
export type Enqueued = Extract<EnqueueBatchOutput['results'][number], { id: string }>;
export type EnqueueOptions = {
  /** 1 to 128 printable ASCII characters, without spaces. */
  readonly idempotencyKey?: string | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Asks for the whole job, and not only for its ID. */
  readonly includeJob?: boolean;
};
/**
 * Enqueues one job, given in the format of `POST /v1/jobs`.
 *
 * @throws AppError with the replica's error for this job, `CANCELLED` if the signal aborts, or `TOO_MANY_UPDATES` if
 *   the client's buffer is full or the cluster stays overloaded. `data.mayBeApplied` is true if the job may have been
 *   enqueued.
 */
export type Enqueue = (job: object, options?: EnqueueOptions) => Promise<Enqueued>;

const MAX_REQUESTS_IN_FLIGHT = 4;
/** The limits of one request. A character takes up to three bytes, and a replica accepts 2 MiB. */
const BATCH_LIMITS = { jobs: 500, chars: 600_000 } as const;
/** The limits for all calls that have no result yet. They bound the client's memory while the cluster is slow. */
export const BUFFER_LIMITS = { jobs: 100_000, chars: 64 * 1024 * 1024 } as const;
const OVERLOAD_WAIT_MS = 60_000;
/** A lone call sends its key in an HTTP header. Checking every key makes the result independent of the batching. */
const KEY_PATTERN = /^[!-~]{1,128}$/;
/** A batch that is rejected with one of these codes is sent again job by job, because one job may be at fault. */
const RETRY_SEPARATELY: ReadonlySet<string> = new Set(['INVALID_INPUT', 'INPUT_TOO_DEEP', 'PAYLOAD_TOO_LARGE']);

type PendingCall = EnqueueOptions & {
  /** The job as JSON. Later changes to the caller's object do not affect it. */
  readonly text: string;
  isAlone: boolean;
  isSent: boolean;
  readonly resolve: (enqueued: Enqueued) => void;
  readonly reject: (error: unknown) => void;
  /** Unsubscribes from the call's signal. */
  unsubscribe: (() => void) | null;
};

/** Creates the `enqueue` function of one client. */
export const createEnqueueBatcher = (deps: CallDeps): Enqueue => {
  let waiting = new Set<PendingCall>();
  const buffered = { jobs: 0, chars: 0 };
  let requestsInFlight = 0;
  let isFlushScheduled = false;

  const release = ({ text, unsubscribe }: PendingCall): void => {
    buffered.jobs -= 1;
    buffered.chars -= text.length;
    unsubscribe?.();
  };
  const send = async (batch: readonly PendingCall[]): Promise<void> => {
    requestsInFlight += 1;
    const mustRetry = (await sendCalls(deps, batch)) === 'retry-separately';
    const retries: PendingCall[] = [];
    for (const pending of batch) {
      if (mustRetry && !pending.signal?.aborted) retries.push(Object.assign(pending, { isAlone: true, isSent: false }));
      else release(pending);
    }
    if (retries.length > 0) waiting = new Set([...retries, ...waiting]);
    requestsInFlight -= 1;
    scheduleFlush();
  };
  const flush = (): void => {
    isFlushScheduled = false;
    while (waiting.size > 0 && requestsInFlight < MAX_REQUESTS_IN_FLIGHT) void send(takeBatch(waiting));
  };
  const scheduleFlush = (): void => {
    if (!isFlushScheduled) queueMicrotask(flush);
    isFlushScheduled = true;
  };
  /** Rejects a call immediately. A request that was already sent continues if other calls share it. */
  const abort = (pending: PendingCall): void => {
    if (waiting.delete(pending)) release(pending);
    const error = abortedError(pending.signal?.reason);
    pending.reject(pending.isSent ? markMaybeEnqueued(error, pending) : error);
  };
  /** This is a separate function, so that the abort listener does not keep the caller's job object in memory. */
  const add = (pending: PendingCall): void => {
    waiting.add(pending);
    if (pending.signal !== undefined) pending.unsubscribe = onAbort(pending.signal, () => abort(pending));
    scheduleFlush();
  };

  return (job, { idempotencyKey, signal, includeJob = false } = {}) =>
    new Promise((resolve, reject) => {
      if (signal?.aborted) throw abortedError(signal.reason);
      if (idempotencyKey !== undefined && !KEY_PATTERN.test(idempotencyKey)) throw invalidKeyError();
      requireUnexpiredKey(deps.ports, { path: 'jobs.enqueue', key: idempotencyKey ?? null });
      const text = serialize(job);
      if (text.length > BUFFER_LIMITS.chars) throw jobTooLargeError(text.length);
      if (buffered.jobs >= BUFFER_LIMITS.jobs || buffered.chars + text.length > BUFFER_LIMITS.chars)
        throw bufferFullError(buffered.jobs);
      buffered.jobs += 1;
      buffered.chars += text.length;
      const pending: PendingCall = {
        idempotencyKey,
        signal,
        includeJob,
        text,
        isAlone: false,
        isSent: false,
        resolve,
        reject,
        unsubscribe: null,
      };
      add(pending);
    });
};

/** Removes and returns the oldest waiting calls that fit in one request, and at least one. */
const takeBatch = (waiting: Set<PendingCall>): PendingCall[] => {
  const batch: PendingCall[] = [];
  let chars = 0;
  for (const pending of waiting) {
    chars += pending.text.length + (pending.idempotencyKey?.length ?? 0);
    if (batch.length > 0 && (pending.isAlone || chars > BATCH_LIMITS.chars)) break;
    waiting.delete(pending);
    batch.push(pending);
    if (pending.isAlone || batch.length >= BATCH_LIMITS.jobs) break;
  }
  return batch;
};

/** Sends one request and settles its calls, unless they must be sent again separately. Never rejects. */
const sendCalls = async (deps: CallDeps, batch: readonly PendingCall[]): Promise<'settled' | 'retry-separately'> => {
  for (const pending of batch) pending.isSent = true;
  const [only] = batch;
  if (only !== undefined && batch.length === 1) {
    await sendOne(deps, only).then(only.resolve, only.reject);
    return 'settled';
  }
  try {
    const jobs = batch.map(({ text, idempotencyKey }) =>
      idempotencyKey === undefined ? text : JSON.stringify({ ...JSON.parse(text), idempotencyKey }),
    );
    const includeJobs = batch.some(({ includeJob }) => includeJob);
    const input = new JsonText(`{"jobs":[${jobs.join(',')}],"includeJobs":${includeJobs}}`);
    const { results } = await mutate<EnqueueBatchOutput>(deps, { path: 'jobs.enqueueBatch', input });
    for (const [index, { resolve, reject, includeJob }] of batch.entries()) {
      const result = results[index] as (typeof results)[number];
      if ('error' in result) reject(toReplicaError(result.error));
      else if (includeJob && !result.isNew && result.job === undefined) reject(deletedJobError(result.id));
      else resolve(result);
    }
  } catch (thrown) {
    const error = toAppError(thrown);
    const mayBeApplied = isMaybeAppliedError(error);
    if (!mayBeApplied && RETRY_SEPARATELY.has(error.code)) return 'retry-separately';
    for (const pending of batch) pending.reject(mayBeApplied ? markMaybeEnqueued(error, pending) : error);
  }
  return 'settled';
};

const sendOne = async (deps: CallDeps, pending: PendingCall): Promise<Enqueued> => {
  const { text, idempotencyKey, signal, includeJob } = pending;
  const request = { path: 'jobs.enqueue', input: new JsonText(text), key: idempotencyKey, signal };
  try {
    const { job, isNew } = await mutate<Required<Enqueued>>(deps, request);
    return { id: job.id, isNew, job };
  } catch (error) {
    // The job of a repeated request can have finished and left the history. A batch also returns its ID.
    if (includeJob || !isAppError(error, 'NOT_FOUND') || error.data.isAccepted !== true) throw error;
    return { id: String(error.data.id), isNew: false };
  }
};

type Mutation = {
  readonly path: string;
  readonly input: unknown;
  readonly key?: string | undefined;
  readonly signal?: AbortSignal | undefined;
};

const mutate = <Output>(deps: CallDeps, { path, input, key, signal }: Mutation): Promise<Output> =>
  call(deps, createMutationRequest(deps.ports, { path, input, key }), {
    signal: signal ?? new AbortController().signal,
    mayRenew: true,
    overloadWaitMs: OVERLOAD_WAIT_MS,
  }) as Promise<Output>;

const serialize = (job: object): string => {
  try {
    return JSON.stringify(job);
  } catch (cause) {
    throw new AppError('INVALID_INPUT', {
      message: `the job cannot be converted to JSON: ${cause instanceof Error ? cause.message : String(cause)}`,
      hint: 'Use only JSON values in the payload.',
      cause,
    });
  }
};

/** Reports an unknown outcome for one call. The key of a shared request is of no use to the caller. */
const markMaybeEnqueued = ({ code, message, cause, data }: AppError, { idempotencyKey }: PendingCall): AppError =>
  new AppError(code, {
    message,
    cause,
    hint:
      idempotencyKey === undefined
        ? 'The job may have been enqueued. To retry such calls without duplicates, give each job an idempotency key.'
        : 'The job may have been enqueued. Enqueue it again with the same idempotency key.',
    data: { ...data, mayBeApplied: true, procedure: 'jobs.enqueue', idempotencyKey: idempotencyKey ?? null },
  });

/** The error that `POST /v1/jobs` returns in the same situation. */
const deletedJobError = (id: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `this request was already accepted as job ${id}, which has been deleted since`,
    hint: 'No second job was created. To run the job again, use a new idempotency key.',
    data: { id, isAccepted: true },
  });

const abortedError = (cause: unknown): AppError =>
  new AppError('CANCELLED', { message: 'the enqueue call was aborted', cause });

const invalidKeyError = (): AppError =>
  new AppError('INVALID_INPUT', {
    message: 'the idempotency key must have 1 to 128 printable ASCII characters, without spaces',
    hint: 'Use an ID or a hash as the key, or encode the key with encodeURIComponent.',
  });

const jobTooLargeError = (chars: number): AppError =>
  new AppError('PAYLOAD_TOO_LARGE', {
    message: `the job is too large to be sent: it has ${chars} characters of JSON`,
    hint: 'Store large data elsewhere, and put a reference to it in the payload.',
  });

const bufferFullError = (jobs: number): AppError =>
  new AppError('TOO_MANY_UPDATES', {
    message: `the client's enqueue buffer is full, with ${jobs} jobs waiting to be sent`,
    hint: 'Wait for earlier enqueue calls to finish before you make more. This job was not enqueued.',
    data: { outcome: 'not-applied' },
  });
