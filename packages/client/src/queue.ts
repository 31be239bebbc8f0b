/** Creates typed queues, through which an application enqueues jobs and waits for their results. */
import { AppError } from '@quorate/core/errors/app-error';
import { toClientError } from './client-error';
import type { Enqueue, Enqueued } from './enqueue-batcher';
import { createOptionCheck } from './known-options';
import type {
  CreateQueue,
  Duration,
  EnqueuedJob,
  EnqueueOutcome,
  JobOptions,
  JobState,
  Mutation,
  Query,
  WaitOptions,
} from './published';
import type { SettledJob, WaitForJob } from './result-waiter';
import { getOverloadDelayMs, isRetryableCode } from './retry';
import { andThen, toJsonText, validate } from './validate';

/** What a queue uses of the object that `createQuorateClient` returns. The public type hides the batch functions. */
export type QueueClient = {
  readonly api: {
    readonly jobs: {
      readonly show: Query<{ id: string }, JobState>;
      readonly cancel: Mutation<{ id: string }, JobState>;
    };
  };
  readonly enqueue: Enqueue;
  readonly waitForJob: WaitForJob;
};
type CallOptions = JobOptions & { readonly signal?: AbortSignal | undefined };

/** How much `enqueueMany` sends before it waits for the outcomes. This is about one request. */
const CHUNK_LIMITS = { jobs: 500, chars: 500_000 } as const;

const DEFAULT_OPTIONS = ['priority', 'delay', 'retry', 'timeout', 'secrets'];
const CALL_OPTIONS = [...DEFAULT_OPTIONS, 'runAt', 'uniqueKey', 'after', 'idempotencyKey', 'signal'];
const checkQueueOptions = createOptionCheck('createQueue', ['kind', 'queue', 'payload', 'result', 'defaults']);
const checkDefaults = createOptionCheck('defaults', DEFAULT_OPTIONS);
const checkRetry = createOptionCheck('retry', ['attempts', 'first', 'factor', 'cap']);
const checkCallOptions = createOptionCheck('enqueue', CALL_OPTIONS);
const checkListedJob = createOptionCheck('a job of enqueueMany', ['payload', ...CALL_OPTIONS]);
const checkManyOptions = createOptionCheck('enqueueMany', ['signal']);

/** Creates a typed queue for the jobs of one kind. `Queue` in `published.ts` documents its methods. */
export const createQueue: CreateQueue = (client, queueOptions) => {
  const { kind, queue, payload: payloadSchema, result, defaults = {} } = queueOptions;
  checkQueueOptions(queueOptions);
  checkDefaults(defaults);
  checkRetry(defaults.retry);
  const { api, enqueue, waitForJob } = client as unknown as QueueClient;
  const payloadSubject = { kind, part: 'payload' } as const;

  const waitForResult = async (id: string, options?: WaitOptions): Promise<unknown> => {
    const job = await waitForJob(id, options);
    if (job.phase !== 'succeeded') throw toJobError(job);
    return result === undefined ? job.result : validate(result, job.result, { kind, part: 'result' });
  };
  const toEnqueuedJob = ({ id, isNew }: Enqueued): EnqueuedJob<unknown> => ({
    id,
    isNew,
    waitForResult: (options) => waitForResult(id, options),
  });
  /** Sends the input of the schema and not its output, because the worker applies the schema's transforms. */
  const enqueueOne = async (
    payload: unknown,
    options: CallOptions = {},
    checkOptions = checkCallOptions,
  ): Promise<EnqueuedJob<unknown>> => {
    checkOptions(options);
    checkRetry(options.retry);
    const job = { kind, queue, payload, ...toApiOptions(options, defaults) };
    const send = () => enqueue(job, { idempotencyKey: options.idempotencyKey?.toString(), signal: options.signal });
    // An `await` here would keep the payload and its copies in memory while the call waits, outside the buffer's limit.
    if (payloadSchema === undefined) return send().then(toEnqueuedJob);
    const text = toJsonText(payload, payloadSubject);
    const checked = validate(payloadSchema, JSON.parse(text), payloadSubject);
    // The caller can change the payload while an asynchronous schema runs.
    if (checked instanceof Promise) job.payload = JSON.parse(text);
    return Promise.resolve(andThen(checked, send)).then(toEnqueuedJob);
  };

  return {
    client,
    kind,
    name: queue ?? 'default',
    schemas: { payload: payloadSchema, result },
    enqueue: (payload, options) => enqueueOne(payload, options),
    enqueueMany: async (jobs, options) => {
      checkManyOptions(options);
      return enqueueInChunks(jobs, (job) => enqueueOne(job.payload, job, checkListedJob), options?.signal);
    },
    waitForResult,
    get: (id) =>
      api.jobs.show.query({ id }).catch((thrown: unknown) => {
        const error = toClientError(thrown);
        return error.code === 'NOT_FOUND' ? null : Promise.reject(error);
      }),
    cancel: (id) => api.jobs.cancel.mutate({ id }).catch((thrown: unknown) => Promise.reject(toClientError(thrown))),
  };
};

/** Converts options to the fields of `POST /v1/jobs`. The replica validates them. */
const toApiOptions = (options: JobOptions, defaults: JobOptions) => {
  const { runAt, uniqueKey, after } = options;
  const retry = options.retry === undefined ? defaults.retry : { ...defaults.retry, ...options.retry };
  const delay = options.delay ?? (runAt === undefined ? defaults.delay : undefined);
  const timeout = options.timeout ?? defaults.timeout;
  return {
    priority: options.priority ?? defaults.priority,
    delay: toApiDuration(typeof delay === 'number' ? Math.max(0, delay) : delay),
    runAt: toApiTime(runAt),
    uniqueKey: uniqueKey?.toString(),
    after,
    retry: retry && {
      ...retry,
      // BullMQ runs a job with zero attempts once.
      attempts: retry.attempts === 0 ? 1 : retry.attempts,
      first: toApiDuration(retry.first),
      cap: toApiDuration(retry.cap),
    },
    timeout: toApiDuration(timeout === Number.POSITIVE_INFINITY ? 0 : timeout),
    // A job's own secrets do not replace the defaults, which would store those fields unencrypted.
    secrets: options.secrets ? [...new Set([...(defaults.secrets ?? []), ...options.secrets])] : defaults.secrets,
  };
};

/** An invalid date is sent as text, so that the replica names the field in its error. */
const toApiTime = (time: JobOptions['runAt']): string | undefined => {
  if (time === undefined || time === null || typeof time === 'string') return time ?? undefined;
  return new Date(time).toJSON() ?? String(time);
};

/** Rounds a duration up to milliseconds, or to seconds if it is longer than 11 days. */
const toApiDuration = (duration: Duration | undefined): string | undefined => {
  if (typeof duration !== 'number') return duration;
  return duration <= 999_999_999 ? `${Math.ceil(duration)}ms` : `${Math.ceil(duration / 1_000)}s`;
};

const enqueueInChunks = async <Job>(
  jobs: Iterable<Job>,
  enqueue: (job: Job) => Promise<EnqueuedJob<unknown>>,
  signal: AbortSignal | undefined,
): Promise<EnqueueOutcome<unknown>[]> => {
  const outcomes: EnqueueOutcome<unknown>[] = [];
  let chunk: Promise<EnqueueOutcome<unknown>>[] = [];
  let chars = 0;
  let notSent: AppError | null = null;
  for (const job of jobs) {
    if (signal?.aborted) notSent ??= toNotSentError(new AppError('CANCELLED', { message: 'the call was aborted' }));
    if (notSent !== null) chunk.push(Promise.resolve({ ok: false, error: notSent }));
    else {
      chars += estimateChars(job);
      chunk.push(enqueue(job).then((enqueued) => ({ ok: true, ...enqueued }), toFailedOutcome));
    }
    if (chunk.length < CHUNK_LIMITS.jobs && chars < CHUNK_LIMITS.chars) continue;
    for (const outcome of await Promise.all(chunk)) {
      outcomes.push(outcome);
      // Each further chunk would wait for the same outage.
      if (!outcome.ok && isOutage(toClientError(outcome.error))) notSent ??= toNotSentError(outcome.error);
    }
    chunk = [];
    chars = 0;
  }
  return outcomes.concat(await Promise.all(chunk));
};

const estimateChars = (job: unknown): number => {
  try {
    return JSON.stringify(job).length;
  } catch {
    // `enqueue` reports the error for this job.
    return 0;
  }
};

const toFailedOutcome = (thrown: unknown): EnqueueOutcome<unknown> => ({ ok: false, error: toClientError(thrown) });

const isOutage = (error: AppError): boolean => isRetryableCode(error.code) || getOverloadDelayMs(error) !== null;

const toNotSentError = (cause: Error): AppError =>
  new AppError(toClientError(cause).code, {
    message: `the job was not sent: ${cause.message}`,
    hint: 'Enqueue the job again.',
    data: { outcome: 'not-applied' },
  });

const toJobError = ({ id, phase, error }: SettledJob): AppError => {
  const reason = error === null ? '' : `: ${[error.message, ...(error.causes ?? [])].join('; caused by ')}`;
  const details = {
    data: { id, phase, error },
    ...(error?.hint === undefined ? {} : { hint: error.hint }),
    // Node.js prints the cause of an uncaught error, which shows where the handler failed.
    cause: error?.stack && Object.assign(new Error(error.message), { code: error.code, stack: error.stack }),
  };
  if (phase === 'failed') return new AppError('JOB_FAILED', { message: `job ${id} failed${reason}`, ...details });
  if (phase === 'cancelled')
    return new AppError('JOB_CANCELLED', { message: `job ${id} was canceled${reason}`, ...details });
  return new AppError('JOB_QUARANTINED', { message: `job ${id} is quarantined${reason}`, ...details });
};
