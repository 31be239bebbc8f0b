/**
 * Sends concurrent calls of the same procedure in one request, because a request costs more than a small change. Calls
 * that are made in the same tick share a request. While several requests are in flight, further calls wait and share
 * the next one. No timer delays a call.
 *
 * This is the layer below `call.ts`, so each call keeps its own idempotency key, result, retries and signal.
 */
import { MAX_RELEASED_KEYS } from '@quorate/core/api/idempotency-keys';
import type { ItemError } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { type ApiRequest, type RequestTarget, sendRequest, toReplicaError } from './exchange';
import type { ClientPorts } from './ports';

/** Sends one attempt of a call. It has the results and errors of `sendRequest`. */
export type Send = (request: ApiRequest, target: RequestTarget) => Promise<unknown>;

type PendingCall = {
  readonly request: ApiRequest;
  readonly target: RequestTarget;
  readonly chars: number;
  readonly resolve: (output: unknown) => void;
  readonly reject: (error: unknown) => void;
  /** Called when the call's signal aborts. */
  onAbort: () => void;
};
/** The calls for one procedure, endpoint, token and project. */
type Lane = { readonly waiting: Set<PendingCall>; requestsInFlight: number };
type CallResult = { readonly data: unknown } | { readonly error: ItemError };

/** The procedures that accept combined calls. */
const COMBINED_PATHS: ReadonlySet<string> = new Set(['kv.put', 'kv.delete']);
/** A character takes up to three bytes. A body above 64 KiB would count toward the caller's parsing budget. */
const MAX_CHARS_PER_REQUEST = 20_000;
/** With several smaller requests, a replica can prepare one request while etcd commits another. */
const MAX_CALLS_PER_REQUEST = 32;
const MAX_REQUESTS_IN_FLIGHT = 4;

/** Creates the `send` function of one client. Calls of other procedures are sent directly. */
export const createCombiningSend = (ports: Pick<ClientPorts, 'fetch'>): Send => {
  const lanes = new Map<string, Lane>();
  /** The keys that calls want to release. A request can carry only some of them. */
  const releasedKeys: string[] = [];

  const flush = (name: string, lane: Lane): void => {
    while (lane.waiting.size > 0 && lane.requestsInFlight < MAX_REQUESTS_IN_FLIGHT) {
      lane.requestsInFlight += 1;
      void sendCalls(ports, takeCalls(lane), releasedKeys.splice(0, MAX_RELEASED_KEYS)).then(() => {
        lane.requestsInFlight -= 1;
        flush(name, lane);
      });
    }
    if (lane.requestsInFlight === 0 && lanes.get(name) === lane) lanes.delete(name);
  };

  return (request, target) => {
    if (!COMBINED_PATHS.has(request.path) || request.kind !== 'mutation') return sendRequest(ports, request, target);
    return new Promise((resolve, reject) => {
      const { url, token, project, signal } = target;
      signal.throwIfAborted();
      // The copy protects a waiting call from later changes to the caller's object.
      const text = JSON.stringify({ input: request.input ?? {}, key: request.key });
      const { input } = JSON.parse(text) as { input: unknown };
      const name = `${request.path} ${url} ${token} ${project}`;
      const lane = lanes.get(name) ?? { waiting: new Set<PendingCall>(), requestsInFlight: 0 };
      const pending: PendingCall = {
        request: { ...request, input },
        target,
        chars: text.length + 1,
        resolve,
        reject,
        onAbort: () => void lane.waiting.delete(pending),
      };
      // The signal belongs to this attempt alone, so the listener does not have to be removed.
      signal.addEventListener('abort', () => {
        pending.onAbort();
        reject(signal.reason);
      });
      releasedKeys.push(...(target.releasedKeys ?? []));
      lanes.set(name, lane);
      if (lane.waiting.add(pending).size === 1) queueMicrotask(() => flush(name, lane));
    });
  };
};

/** Removes and returns the oldest waiting calls that fit in one request, and at least one. */
const takeCalls = ({ waiting }: Lane): PendingCall[] => {
  const calls: PendingCall[] = [];
  let chars = 0;
  for (const pending of waiting) {
    chars += pending.chars;
    if (calls.length === MAX_CALLS_PER_REQUEST || (calls.length > 0 && chars > MAX_CHARS_PER_REQUEST)) break;
    waiting.delete(pending);
    calls.push(pending);
  }
  return calls;
};

/** Sends one request and settles its calls. The request is aborted when all its calls are. Never rejects. */
const sendCalls = async (
  ports: Pick<ClientPorts, 'fetch'>,
  calls: readonly PendingCall[],
  releasedKeys: readonly string[],
): Promise<void> => {
  const [first] = calls;
  if (first === undefined) return;
  if (calls.length === 1)
    return sendRequest(ports, first.request, { ...first.target, releasedKeys }).then(first.resolve, first.reject);
  const shared = new AbortController();
  const onAbort = (): void => {
    if (calls.every(({ target }) => target.signal.aborted)) shared.abort();
  };
  for (const pending of calls) pending.onAbort = onAbort;
  const input = { calls: calls.map(({ request }) => ({ input: request.input, key: request.key })) };
  const request: ApiRequest = { kind: 'mutation', path: `combined/${first.request.path}`, input, key: null };
  try {
    const results = await sendRequest(ports, request, { ...first.target, releasedKeys, signal: shared.signal });
    if (!Array.isArray(results) || results.length !== calls.length)
      throw new AppError('INTERNAL', { message: `${first.target.url} did not return one result for each call` });
    for (const [index, { resolve, reject }] of calls.entries()) {
      const result = results[index] as CallResult;
      if ('error' in result) reject(toReplicaError(result.error));
      else resolve(result.data);
    }
  } catch (error) {
    for (const { reject } of calls) reject(error);
  }
};
