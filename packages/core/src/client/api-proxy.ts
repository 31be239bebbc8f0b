/**
 * The typed face of the client: `api.noun.verb.query(input)` asks whoever serves; see `call.ts` and `follow.ts`. It has the types of tRPC's client and
 * none of its code: a third of that is transports which nobody here speaks, and a page would fetch all of it before it stands.
 */
import type { TRPCClient } from '@trpc/client';
import type { AnyRouter } from '@trpc/server';
import type { AppError } from '../errors/app-error';
import { type CallDeps, call } from './call';
import { toClientError } from './client-error';
import { follow } from './follow';
import { type OutcomeCheck, sendUntilKnown } from './unknown-outcome';

/** What a caller may put beside the input: `api.noun.verb.mutate(input, { context: { idempotencyKey } })`. */
export type CallContext = {
  /** Repeats an earlier change: its answer is then given again. Without one each change gets its own. */
  readonly idempotencyKey?: string;
  /** For the call that renews the access token: a refusal of it is final. */
  readonly isRenewal?: boolean;
  /** For a change: keeps resending it while its outcome is unknown. */
  readonly checkOutcome?: OutcomeCheck;
};

type Options = { readonly signal?: AbortSignal; readonly context?: CallContext };

/** What follows a stream. All that goes wrong comes as an AppError. */
type StreamOptions = Options & {
  readonly onStarted?: (started: { readonly context: undefined }) => void;
  readonly onData?: (data: unknown) => void;
  /** Lost and found again; the error tells why it was lost. */
  readonly onConnectionStateChange?: (state: { readonly type: 'state'; readonly state: 'connecting' | 'pending'; readonly error: AppError | null }) => void;
  readonly onError?: (error: AppError) => void;
  readonly onComplete?: () => void;
};

type Target = { readonly path: string; readonly input: unknown };

/** Calls and streams by name. A stream tells its callbacks and is ended by `unsubscribe`; it cannot be iterated. */
export const createApiProxy = <Router extends AnyRouter>(deps: CallDeps): TRPCClient<Router> => {
  const verbs: Readonly<Record<string, (target: Target, options: Options) => unknown>> = {
    query: (target, options) => callOnce(deps, { ...target, kind: 'query', key: null }, options),
    mutate: (target, options) => callOnce(deps, { ...target, kind: 'mutation', key: options.context?.idempotencyKey ?? createIdempotencyKey() }, options),
    subscribe: (target, options) => subscribe(deps, target, options),
  };
  return proxyAt([], (path, [input, options = {}]) => {
    const verb = verbs[path.at(-1) ?? ''];
    if (verb === undefined) throw new TypeError(`invalid call "${path.join('.')}": it must end with query, mutate or subscribe`);
    return verb({ path: path.slice(0, -1).join('.'), input }, options);
  }) as TRPCClient<Router>;
};

type Apply = (path: readonly string[], args: readonly [input?: unknown, options?: Options]) => unknown;

/** A part is the same object each time it is named: a page that follows a stream of `api.jobs` opens it again when that changes. */
const proxyAt = (path: readonly string[], apply: Apply): unknown => {
  const parts = new Map<string, unknown>();
  return new Proxy(() => undefined, {
    get: (_target, part) => {
      // Whoever awaits the client, or one of its parts, must not make a call of that.
      if (typeof part === 'symbol' || part === 'then') return undefined;
      if (!parts.has(part)) parts.set(part, proxyAt([...path, part], apply));
      return parts.get(part);
    },
    apply: (_target, _self, args: [unknown?, Options?]) => apply(path, args),
  });
};

const callOnce = async (deps: CallDeps, request: Parameters<typeof call>[1], options: Options): Promise<unknown> => {
  const { signal = new AbortController().signal, context } = options;
  const send = (isResend: boolean) => call(deps, request, { signal, mayRenew: context?.isRenewal !== true, isResend });
  const check = context?.checkOutcome;
  try {
    return await (check === undefined ? send(false) : sendUntilKnown(send, { ports: deps.ports, check, signal }));
  } catch (error) {
    throw toClientError(error);
  }
};

const subscribe = (deps: CallDeps, target: Target, on: StreamOptions): { readonly unsubscribe: () => void } => {
  const stop = new AbortController();
  const signal = on.signal ? AbortSignal.any([on.signal, stop.signal]) : stop.signal;
  const tellState = (state: 'connecting' | 'pending', error: AppError | null) => {
    if (!stop.signal.aborted) on.onConnectionStateChange?.({ type: 'state', state, error });
  };
  tellState('connecting', null);
  const followed = follow(deps, {
    ...target,
    signal,
    onOpen: () => {
      if (!stop.signal.aborted) on.onStarted?.({ context: undefined });
      tellState('pending', null);
    },
    onEvent: ({ data, lastEventId }) => {
      if (!stop.signal.aborted) on.onData?.(lastEventId === '' ? JSON.parse(data) : { id: lastEventId, data: JSON.parse(data) });
    },
    onLost: (error) => tellState('connecting', toClientError(error)),
  });
  void followed.then(
    () => {
      if (!stop.signal.aborted) on.onComplete?.();
    },
    (error: unknown) => {
      if (!stop.signal.aborted) on.onError?.(toClientError(error));
    },
  );
  return { unsubscribe: () => stop.abort() };
};

/** A key for one change: 128 random bits, hex. Works without a secure context, where `crypto.randomUUID` does not exist. */
export const createIdempotencyKey = (): string =>
  Array.from(globalThis.crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, '0')).join('');
