/**
 * The public types of the npm package `quorate-client`. This file becomes the start of its `index.d.ts`, so it must not
 * import anything. The daemon's `api/rest/client-types.ts` appends the types of all resources and procedures, and
 * `package-entry.ts` checks the client against them.
 */

/** Any JSON value. */
export type Json = string | number | boolean | null | readonly Json[] | { readonly [key: string]: Json };

/** The error thrown by a failed call. Match on `code`, because the message can change. */
export type QuorateError<Code extends string = string> = Error & {
  readonly code: Code;
  /** How to fix the problem. */
  readonly hint: string;
  /** Machine-readable details. */
  readonly data: Readonly<Record<string, unknown>>;
};

export type CallOptions = {
  readonly signal?: AbortSignal;
  /**
   * Mutations with the same `idempotencyKey` are applied only once, even across runs of your program. By default, each
   * call gets a new key.
   */
  readonly context?: {
    readonly idempotencyKey?: string;
    /** Overrides the client's `project` option for this call. Null selects no project. */
    readonly project?: string | null;
    /**
     * If the outcome of a change is unknown, resends the change with the same key for up to `forMs` milliseconds.
     * Without this option, or after that time, the call throws an error whose `data.mayBeApplied` is true.
     */
    readonly checkOutcome?: { readonly forMs: number; readonly onStart: (error: QuorateError) => void };
  };
};

export type StreamOptions<Data> = {
  readonly signal?: AbortSignal;
  readonly onData?: (event: { readonly id: string; readonly data: Data }) => void;
  /** Called when the connection is lost (`connecting`, with the error) and when it is restored (`pending`). */
  readonly onConnectionStateChange?: (state: {
    readonly state: 'connecting' | 'pending';
    readonly error: QuorateError | null;
  }) => void;
  readonly onError?: (error: QuorateError) => void;
  readonly onComplete?: () => void;
};

type CallArguments<Input> = undefined extends Input
  ? [input?: Input, options?: CallOptions]
  : [input: Input, options?: CallOptions];

export type Query<Input, Output> = { readonly query: (...args: CallArguments<Input>) => Promise<Output> };
export type Mutation<Input, Output> = { readonly mutate: (...args: CallArguments<Input>) => Promise<Output> };
/** A stream that fails over between replicas until you unsubscribe. */
export type Subscription<Input, Data> = {
  readonly subscribe: (input: Input, on: StreamOptions<Data>) => { readonly unsubscribe: () => void };
};

export type QuorateClientOptions = {
  /**
   * Public URLs of replicas in order of preference, such as "https://r1.example:8080". Other replicas are discovered
   * automatically.
   */
  readonly endpoints: readonly string[];
  /** An API token, or a provider that returns and renews the current token. */
  readonly credentials:
    | string
    | { readonly get: () => string | null; readonly renew?: (rejectedToken: string | null) => Promise<boolean> };
  /** The project in which local names resolve, and to which lists are limited. By default, no project is selected. */
  readonly project?: string | undefined;
  /** Whether to discover other replicas. If false, the client uses only `endpoints`. Default: true. */
  readonly learns?: boolean;
  /**
   * Whether calls and streams share one WebSocket. If false, or if a proxy blocks the WebSocket, the client uses
   * `fetch`. Default: true.
   */
  readonly webSocket?: boolean;
};

/** The replica that currently serves the client's requests. */
export type Serving = {
  readonly url: string;
  readonly name: string | null;
  /** `unreachable` means that no replica responded to the last round of probes. */
  readonly phase: 'serving' | 'unreachable';
  /** The replica that the client used before, and why the client switched. */
  readonly left: {
    readonly url: string;
    readonly name: string | null;
    readonly atMs: number;
    readonly reason: string;
  } | null;
};

export type QuorateClient<Api> = {
  /** The procedures in docs/reference/api.md, for example `api.vms.list.query({})`. Calls go to the current replica. */
  readonly api: Api;
  readonly serving: { readonly state: () => Serving; readonly subscribe: (listener: () => void) => () => void };
};

/** The context that a job handler receives along with the payload. */
export type WorkerRun = {
  readonly id: string;
  readonly kind: string;
  readonly queue: string;
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /**
   * The fencing token, which increases with each attempt. Pass it to external systems so that they can reject older
   * attempts.
   */
  readonly fence: string;
  /**
   * Aborts when the job is canceled or times out, or when the worker stops or loses its lease. Make no external changes
   * after that.
   */
  readonly signal: AbortSignal;
  readonly progress: (at: { readonly percent?: number | null; readonly message?: string }) => void;
  readonly log: (text: string, stream?: 'out' | 'err') => void;
};

export type WorkerOptions = {
  readonly client: QuorateClient<unknown>;
  /** The display name of the worker, such as a host or application name. */
  readonly name: string;
  /**
   * Handlers by job kind. The return value becomes the job's result. If a handler throws an error with `isFinal: true`,
   * the job is not retried.
   */
  readonly kinds: Readonly<
    Record<string, (payload: Record<string, Json>, run: WorkerRun) => Promise<Json | undefined> | Json | undefined>
  >;
  /** Claim jobs only from these queues. */
  readonly queues?: readonly string[];
  /** The maximum number of concurrent jobs. Default: 1. */
  readonly concurrency?: number;
  /**
   * The maximum number of jobs that are claimed before a handler is free. The worker prefetches only jobs that it
   * expects to start within 100 ms. Default: 400.
   */
  readonly prefetch?: number;
  /** Seconds without a heartbeat after which the jobs are reassigned, from 5 to 300. Default: 30. */
  readonly leaseSeconds?: number;
  /**
   * Milliseconds for which a handler may keep running after a timeout, a cancellation, a lost lease or a stop of the
   * worker. After that, the worker abandons the handler, reuses its slot and calls `onError`. Default: 5,000.
   */
  readonly graceMs?: number;
  /** Stops the worker and aborts its handlers. */
  readonly signal: AbortSignal;
  /** Stops the worker gracefully: it claims no more jobs, and lets its handlers finish unless `signal` aborts too. */
  readonly drainSignal?: AbortSignal;
  /** Called when a request fails or a handler is abandoned. The error of a handler is stored with its job instead. */
  readonly onError?: (error: unknown) => void;
};

/** The part of the Standard Schema interface (standardschema.dev) that is used. zod 3.24 and later implement it. */
export type Schema<Input = unknown, Output = Input> = {
  readonly '~standard': {
    readonly validate: (value: unknown) => Validation<Output> | Promise<Validation<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
};
export type Validation<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly ValidationIssue[] };
export type ValidationIssue = {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
};
/** The type that a schema accepts. */
export type InputOf<S extends Schema> = NonNullable<S['~standard']['types']>['input'];
/** The type that a schema returns, after its defaults and transforms. */
export type OutputOf<S extends Schema> = NonNullable<S['~standard']['types']>['output'];
/** The payload type of a queue without a `payload` schema. */
export type AnyPayload = Schema<Readonly<Record<string, Json>>>;
/** The result type of a queue without a `result` schema. */
export type AnyResult = Schema<unknown, Json>;

/** A number of milliseconds, or text with units, such as "30s", "1.5h", "5 minutes", "PT5M" or "01:30:00". */
export type Duration = number | string;

export type JobOptions = {
  /** From 0 (highest) to 9 (lowest). Default: 5. */
  readonly priority?: number | undefined;
  /** How long to wait before the job can start. A negative delay counts as 0. */
  readonly delay?: Duration | undefined;
  /** The earliest start time, as a date, in Unix milliseconds or in ISO 8601 format. It excludes `delay`. */
  readonly runAt?: Date | number | string | undefined;
  /** If an unfinished job of the same kind has this key, that job is returned and no new job is created. */
  readonly uniqueKey?: string | number | undefined;
  /** The IDs of jobs that must succeed first. If one of them fails, this job is canceled. */
  readonly after?: readonly string[] | undefined;
  /** Exponential backoff. The default is 25 attempts, with delays from 1 s that double up to 5 minutes. */
  readonly retry?:
    | { readonly attempts?: number; readonly first?: Duration; readonly factor?: number; readonly cap?: Duration }
    | undefined;
  /** The time limit for each attempt, 15 minutes by default. With 0 or `Infinity`, there is no limit. */
  readonly timeout?: Duration | undefined;
  /** The names of payload fields that are stored encrypted and revealed only to the worker. */
  readonly secrets?: readonly string[] | undefined;
  /** Calls with the same key create only one job, even across runs of your program. */
  readonly idempotencyKey?: string | number | undefined;
};

export type QueueOptions<Payload extends Schema, Result extends Schema> = {
  /** The job kind: a case-sensitive name of up to 128 characters, such as "email.send" or "sendEmail". */
  readonly kind: string;
  /** The name of the cluster's queue, which can be paused and limited. Kinds can share it. Default: "default". */
  readonly queue?: string;
  /** Validates payloads in the producer and in the worker. The handler receives the output of the schema. */
  readonly payload?: Payload;
  /** Validates results in the worker and in `waitForResult`, which returns the output of the schema. */
  readonly result?: Result;
  /** The options of jobs that do not set their own. */
  readonly defaults?: Pick<JobOptions, 'priority' | 'delay' | 'retry' | 'timeout' | 'secrets'>;
};

/** These options end only the wait. The job continues. */
export type WaitOptions = { readonly signal?: AbortSignal | undefined; readonly timeoutMs?: number | undefined };

/** A job that the cluster has stored. */
export type EnqueuedJob<Result> = {
  readonly id: string;
  /** False if `uniqueKey` or `idempotencyKey` matched an existing job. */
  readonly isNew: boolean;
  /** Calls `waitForResult` of the queue for this job. */
  readonly waitForResult: (options?: WaitOptions) => Promise<Result>;
};
export type EnqueueOutcome<Result> =
  ({ readonly ok: true } & EnqueuedJob<Result>) | { readonly ok: false; readonly error: QuorateError };

/** The state of a job. Times are in ISO 8601 format. `api.jobs.show` declares all fields. */
export type JobState = {
  readonly id: string;
  readonly kind: string;
  readonly queue: string;
  readonly phase:
    | 'scheduled'
    | 'queued'
    | 'running'
    | 'retrying'
    | 'succeeded'
    | 'failed'
    | 'cancelled'
    | 'quarantined';
  /** False once the job has finished, or once a built-in job has passed its commit point. */
  readonly isCancelable: boolean;
  /** The stored payload, with its secrets redacted. */
  readonly payload: Readonly<Record<string, Json>>;
  readonly attempts: number;
  readonly maxAttempts: number;
  readonly createdAt: string;
  readonly startedAt: string | null;
  readonly endedAt: string | null;
  readonly progress: { readonly percent: number | null; readonly message: string } | null;
  readonly result: Json;
  readonly error: {
    readonly code: string;
    readonly message: string;
    readonly hint?: string | undefined;
    /** The underlying errors, outermost first. */
    readonly causes?: readonly string[] | undefined;
    /** The stack trace in the worker. */
    readonly stack?: string | undefined;
  } | null;
};

/** The jobs of one kind in one queue. The object holds no connection, so it does not need to be closed. */
export type Queue<Payload extends Schema = AnyPayload, Result extends Schema = AnyResult> = {
  readonly client: QuorateClient<unknown>;
  readonly kind: string;
  readonly name: string;
  readonly schemas: { readonly payload: Payload | undefined; readonly result: Result | undefined };
  /**
   * Resolves when a majority of the replicas has stored the job. Concurrent calls share a request.
   *
   * @throws `INVALID_INPUT` for an invalid payload or option, or `TOO_MANY_UPDATES` if the cluster stays overloaded.
   *   If `data.mayBeApplied` of an error is true, the job may have been enqueued.
   */
  readonly enqueue: (
    payload: InputOf<Payload>,
    options?: JobOptions & { readonly signal?: AbortSignal | undefined },
  ) => Promise<EnqueuedJob<OutputOf<Result>>>;
  /**
   * Enqueues any number of independent jobs, 500 at a time, and returns one outcome for each job in order. If the
   * signal aborts or the cluster is unavailable, the remaining jobs are not sent, and their outcomes are errors.
   */
  readonly enqueueMany: (
    jobs: Iterable<JobOptions & { readonly payload: InputOf<Payload> }>,
    options?: { readonly signal?: AbortSignal | undefined },
  ) => Promise<EnqueueOutcome<OutputOf<Result>>[]>;
  /**
   * Resolves with the job's result. The wait continues through retries of the job, failovers and outages.
   *
   * @throws `JOB_FAILED`, `JOB_CANCELLED`, `JOB_QUARANTINED`, `JOB_EVICTED`, `NOT_FOUND` for a deleted job, `TIMEOUT`,
   *   `CANCELLED` if the signal aborts, or `INVALID_INPUT` if the result does not match the schema.
   */
  readonly waitForResult: (id: string, options?: WaitOptions) => Promise<OutputOf<Result>>;
  /** Returns the job, or null if the job does not exist. */
  readonly get: (id: string) => Promise<JobState | null>;
  /** Cancels the job. A running job is asked to stop, and may still be running in the response. */
  readonly cancel: (id: string) => Promise<JobState>;
};

/** Runs one job. If the handler throws, the job is retried, unless the error is a `NonRetryableError`. */
export type Handler<Payload extends Schema, Result extends Schema> = (
  payload: OutputOf<Payload>,
  run: WorkerRun,
) => InputOf<Result> | Promise<InputOf<Result>>;

export type CreateWorkerOptions = Pick<WorkerOptions, 'concurrency' | 'prefetch' | 'leaseSeconds' | 'graceMs'> & {
  /** The display name of the worker, such as a host name. Default: the job kind. */
  readonly name?: string;
  /** Called when a request fails or a handler is abandoned. By default, the error is printed to standard error. */
  readonly onError?: (error: QuorateError) => void;
};

export type Worker = {
  /**
   * Stops claiming jobs, releases the prefetched jobs and waits for the running handlers. After `timeoutMs` (default:
   * 30,000), aborts the handlers and releases their jobs within five more seconds. Settles like `closed`.
   */
  readonly close: (options?: { readonly timeoutMs?: number }) => Promise<void>;
  /** Resolves after `close`. Rejects if a retry cannot fix an error, such as an invalid token or option. */
  readonly closed: Promise<void>;
};

/** The signatures of the package's generic functions. */
export type CreateQueue = <Payload extends Schema = AnyPayload, Result extends Schema = AnyResult>(
  client: QuorateClient<unknown>,
  options: QueueOptions<Payload, Result>,
) => Queue<Payload, Result>;
export type CreateWorker = <Payload extends Schema, Result extends Schema>(
  queue: Queue<Payload, Result>,
  handler: NoInfer<Handler<Payload, Result>>,
  options?: CreateWorkerOptions,
) => Worker;
export type CreateHandler = <Payload extends Schema, Result extends Schema>(
  queue: Queue<Payload, Result>,
  handler: NoInfer<Handler<Payload, Result>>,
) => WorkerOptions['kinds'][string];
