/**
 * The types of the npm package `quorate-client`, as its users read them: this text begins its `index.d.ts`, so nothing is imported here. Behind it follow the types
 * of all calls, made from their schemas (`api/rest/client-types.ts` of the daemon). That the client keeps what is said here is checked in `package-entry.ts`.
 */

/** Any JSON value. */
export type Json = string | number | boolean | null | readonly Json[] | { readonly [key: string]: Json };

/** What every failed call throws. Match on `code`, never on text. */
export type QuorateError<Code extends string = string> = Error & {
  readonly code: Code;
  /** What to do. */
  readonly hint: string;
  /** Facts for machines. */
  readonly data: Readonly<Record<string, unknown>>;
};

export type CallOptions = {
  readonly signal?: AbortSignal;
  /** Of a change: repeats with the same key happen once, also in a later run of your program. Without one each change gets its own. */
  readonly context?: {
    readonly idempotencyKey?: string;
    /**
     * If the outcome of a change is unknown, resends the change with the same key for up to `forMs` milliseconds. Without this option, or
     * after that time, the call throws an error whose `data.mayBeApplied` is true.
     */
    readonly checkOutcome?: { readonly forMs: number; readonly onStart: (error: QuorateError) => void };
  };
};

export type StreamOptions<Data> = {
  readonly signal?: AbortSignal;
  readonly onData?: (event: { readonly id: string; readonly data: Data }) => void;
  /** Lost (`connecting`, with the reason) and found again (`pending`). */
  readonly onConnectionStateChange?: (state: { readonly state: 'connecting' | 'pending'; readonly error: QuorateError | null }) => void;
  readonly onError?: (error: QuorateError) => void;
  readonly onComplete?: () => void;
};

type Given<Input> = undefined extends Input ? [input?: Input, options?: CallOptions] : [input: Input, options?: CallOptions];

export type Query<Input, Output> = { readonly query: (...given: Given<Input>) => Promise<Output> };
export type Mutation<Input, Output> = { readonly mutate: (...given: Given<Input>) => Promise<Output> };
/** Followed over lost replicas until it is unsubscribed. */
export type Subscription<Input, Data> = { readonly subscribe: (input: Input, on: StreamOptions<Data>) => { readonly unsubscribe: () => void } };

export type QuorateClientOptions = {
  /** Public addresses of replicas, the preferred first: "https://r1.example:8080". The others of the cluster are learnt from its answers. */
  readonly endpoints: readonly string[];
  /** An API token, or where the present token comes from. */
  readonly credentials: string | { readonly get: () => string | null; readonly renew?: (refused: string | null) => Promise<boolean> };
  /** False: only these endpoints are asked, whatever the cluster says about others. Default true. */
  readonly learns?: boolean;
};

export type Serving = {
  readonly url: string;
  readonly name: string | null;
  /** `unreachable`: nobody answered the last time all were asked. */
  readonly phase: 'serving' | 'unreachable';
  /** Whom it took over from, and why. */
  readonly left: { readonly url: string; readonly name: string | null; readonly atMs: number; readonly reason: string } | null;
};

export type QuorateClient<Api> = {
  /** `api.noun.verb.query(input)`: the calls of docs/reference/api.md, asked of whichever replica serves. */
  readonly api: Api;
  readonly serving: { readonly state: () => Serving; readonly subscribe: (listener: () => void) => () => void };
};

/** What a handler of a worker is given besides the payload. */
export type WorkerRun = {
  readonly id: string;
  readonly kind: string;
  /** 1 is the first. */
  readonly attempt: number;
  /** Grows with every attempt of a job: pass it on to whatever the job changes, and let that refuse a smaller one. */
  readonly fence: string;
  /** Aborts when the job is cancelled, takes too long, or the worker stops or has lost it: change nothing outside after that. */
  readonly signal: AbortSignal;
  readonly progress: (at: { readonly percent?: number | null; readonly words?: string }) => void;
  readonly log: (text: string, stream?: 'out' | 'err') => void;
};

export type WorkerOptions = {
  readonly client: QuorateClient<unknown>;
  /** What people see: a host or a program. */
  readonly name: string;
  /** By kind. What a handler resolves to is the result of the job; an error with `isFinal: true` is not tried again. */
  readonly kinds: Readonly<Record<string, (payload: Record<string, Json>, run: WorkerRun) => Promise<Json | undefined> | Json | undefined>>;
  /** Only jobs of these queues. */
  readonly queues?: readonly string[];
  /** Jobs at once. Default 1. */
  readonly concurrency?: number;
  /** Seconds without a heartbeat after which the jobs run elsewhere. Default 30. */
  readonly leaseSeconds?: number;
  /** Stops the worker. */
  readonly signal: AbortSignal;
  readonly onError?: (error: unknown) => void;
};
