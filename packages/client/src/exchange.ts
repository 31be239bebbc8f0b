/**
 * Sends one request to one endpoint in tRPC's HTTP format, and converts every error response to an `AppError`. Retries
 * and failover are implemented in `call.ts` and `follow.ts`.
 */

import { RELEASE_KEYS_HEADER } from '@quorate/core/api/idempotency-keys';
import type { ItemError } from '@quorate/core/api/jobs';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import type { Problem } from '@quorate/core/errors/problem';
import { tryParseJson } from '@quorate/core/text/json';
import { createParser, type EventSourceMessage } from 'eventsource-parser';
import { classifyFetchError, describeReason } from './failure-reason';
import { readErrorBody, readErrorShape, readResult } from './parse-response';
import type { ClientPorts, FetchInit, FetchResponse } from './ports';
import { isGatewayStatus, toProxyError } from './proxy-errors';

/** `core/resources/names` has the same constant, but importing that file would load zod. */
const PROJECT_HEADER = 'quorate-project';
const TRPC_PATH = '/trpc/';

/** The input of a call that is already serialized. */
export class JsonText {
  readonly text: string;
  constructor(text: string) {
    this.text = text;
  }
}

export type ApiRequest = {
  readonly kind: 'query' | 'mutation';
  /** The procedure's path, such as "joinTokens.create". */
  readonly path: string;
  readonly input: unknown;
  /** The value of the `Idempotency-Key` header, or null to send none. */
  readonly key: string | null;
  /** True if the client generated the key for this request, so that the caller cannot send it again after a success. */
  readonly isKeyPrivate?: boolean;
  /** When the request was created, in milliseconds on the monotonic clock. */
  readonly startedAtMs?: number;
};
export type RequestTarget = {
  /** The endpoint's base URL. */
  readonly url: string;
  /** The bearer token, or null to send none. A same-origin cookie may authenticate the request instead. */
  readonly token: string | null;
  /** The value of the `Quorate-Project` header, if any. */
  readonly project?: string | null | undefined;
  /** The idempotency keys of earlier requests, whose records the replica may delete. */
  readonly releasedKeys?: readonly string[];
  readonly signal: AbortSignal;
  /** Called while a call waits, if its connection shows that the replica is alive. */
  readonly onPulse?: () => void;
  /** Called when the transport sends the request a second time. Either copy may then still arrive. */
  readonly onResend?: () => void;
};
/** Sends one attempt of a call. It has the results and errors of `sendRequest`. */
export type Send = (request: ApiRequest, target: RequestTarget) => Promise<unknown>;
/** `eventId` is the last ID that the stream has sent, with which it can be resumed. */
export type ServerEvent = { readonly data: unknown; readonly eventId?: string | undefined };
export type StreamRequest = {
  /** The procedure's path, such as "cluster.watch". */
  readonly path: string;
  readonly input: unknown;
  /** Set if the procedure is a query. The events are then `LiveResult`s. See `SocketRequest`. */
  readonly refreshMs?: number | undefined;
  /** Called when the replica has accepted the stream. */
  readonly onOpen: () => void;
  /** Called whenever the replica has sent something. */
  readonly onBytes: () => void;
  /** Called if the replica announces after how many milliseconds of silence the stream is dead. */
  readonly onSilenceLimit?: (limitMs: number) => void;
};

/** A query with a longer input is sent with POST, because replicas and proxies limit the length of a URL. */
const MAX_QUERY_STRING_CHARS = 6_000;

/**
 * Sends a query or mutation, and returns the procedure's output without validating it.
 *
 * @throws AppError with the replica's error, or `DAEMON_UNREACHABLE` with `data.reason`.
 */
export const sendRequest = async (
  ports: Pick<ClientPorts, 'fetch'>,
  request: ApiRequest,
  target: RequestTarget,
): Promise<unknown> => {
  const inputText = toInputText(request);
  const queryString = request.kind === 'query' ? toQueryString(inputText) : null;
  const isGet = queryString !== null && queryString.length <= MAX_QUERY_STRING_CHARS;
  const response = await fetchTrpc(ports, target, {
    path: request.path + (isGet ? queryString : ''),
    method: isGet ? 'GET' : 'POST',
    headers: {
      ...(isGet ? {} : { 'content-type': 'application/json' }),
      ...(request.key === null ? {} : { 'idempotency-key': request.key }),
      ...(target.releasedKeys?.length ? { [RELEASE_KEYS_HEADER]: target.releasedKeys.join(',') } : {}),
    },
    ...(isGet ? {} : { body: inputText }),
  });
  const body = await readBody(response, target);
  const result = response.ok ? readResult(body) : null;
  if (result !== null) return result.data;
  throw toResponseError(response, body, target.url);
};

/**
 * Opens a subscription as server-sent events, and yields them.
 *
 * @throws The same errors as `sendRequest`. The end of the stream is also an error, because the API's streams never
 *   end.
 */
export async function* openStream(
  ports: Pick<ClientPorts, 'fetch'>,
  stream: StreamRequest,
  target: RequestTarget,
): AsyncGenerator<ServerEvent, never> {
  const query = toQueryString(JSON.stringify(stream.input) ?? '');
  // Every dashboard page has this stream open. With `pulse`, the replica sends frequent pings, so the watchdog does not
  // need to probe.
  const pulse = stream.path === 'cluster.watch' ? `${query ? '&' : '?'}pulse` : '';
  const response = await fetchTrpc(ports, target, {
    path: stream.path + query + pulse,
    method: 'GET',
    headers: { accept: 'text/event-stream' },
  });
  const isStream = response.headers.get('content-type')?.startsWith('text/event-stream') ?? false;
  if (!response.ok || !isStream || response.body === null)
    throw toResponseError(response, await readBody(response, target), target.url);
  stream.onOpen();
  const events: EventSourceMessage[] = [];
  let eventId: string | undefined;
  const parser = createParser({ onEvent: (event) => events.push(event) });
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  try {
    for (let chunk = await readChunk(reader, target); chunk !== null; chunk = await readChunk(reader, target)) {
      stream.onBytes();
      parser.feed(decoder.decode(chunk, { stream: true }));
      for (const { event: type = 'message', data, id } of events.splice(0)) {
        if (type === 'serialized-error') throw toStreamError(data, target.url);
        if (type === 'connected') announceSilenceLimit(stream, data);
        if (type === 'return') throw unreachableError(target.url, 'ended');
        eventId = id ?? eventId;
        if (type === 'message') yield { data: JSON.parse(data), eventId: eventId || undefined };
      }
    }
  } finally {
    // The stream may already be broken, so a failure to cancel it is ignored.
    void reader.cancel().catch(() => undefined);
  }
  throw unreachableError(target.url, 'ended');
}

const announceSilenceLimit = (stream: StreamRequest, text: string): void => {
  const options = tryParseJson(text) as { readonly reconnectAfterInactivityMs?: unknown } | null | undefined;
  const limitMs = options?.reconnectAfterInactivityMs;
  if (typeof limitMs === 'number') stream.onSilenceLimit?.(limitMs);
};

/**
 * Creates the `DAEMON_UNREACHABLE` error for a silent replica, a refused or broken connection, or a gateway error. The
 * reason `left` means that the client has failed over.
 */
export const unreachableError = (url: string, reason: string, cause?: unknown): AppError =>
  new AppError('DAEMON_UNREACHABLE', {
    message:
      reason === 'left'
        ? `the client switched to another replica before ${url} responded`
        : `cannot reach ${url} (${describeReason(reason)})`,
    cause,
    data: { url, reason },
  });

type HttpRequest = Pick<FetchInit, 'method' | 'headers' | 'body'> & { readonly path: string };

const fetchTrpc = async (
  ports: Pick<ClientPorts, 'fetch'>,
  target: RequestTarget,
  { path, headers, ...rest }: HttpRequest,
): Promise<FetchResponse> => {
  try {
    return await ports.fetch(target.url + TRPC_PATH + path, {
      ...rest,
      headers: {
        ...headers,
        ...(target.token === null ? {} : { authorization: `Bearer ${target.token}` }),
        ...(target.project ? { [PROJECT_HEADER]: target.project } : {}),
      },
      cache: 'no-store',
      credentials: 'same-origin',
      redirect: 'error',
      signal: target.signal,
    });
  } catch (cause) {
    target.signal.throwIfAborted();
    // A custom `fetch` that knows the exact cause (wrong CA, connection refused, unknown host) throws its own AppError.
    if (isAppError(cause)) throw cause;
    throw unreachableError(target.url, classifyFetchError(cause), cause);
  }
};

/**
 * Parses the body as JSON, or returns undefined if it is not JSON. Throws `DAEMON_UNREACHABLE` if the body is
 * truncated.
 */
const readBody = async (response: FetchResponse, target: RequestTarget): Promise<unknown> => {
  try {
    return tryParseJson(await response.text());
  } catch (cause) {
    target.signal.throwIfAborted();
    throw unreachableError(target.url, 'connection lost', cause);
  }
};

const readChunk = async (
  reader: ReadableStreamDefaultReader<Uint8Array>,
  target: RequestTarget,
): Promise<Uint8Array | null> => {
  try {
    const chunk = await reader.read();
    return chunk.done ? null : chunk.value;
  } catch (cause) {
    target.signal.throwIfAborted();
    throw unreachableError(target.url, 'connection lost', cause);
  }
};

/** Returns the input as JSON, or "" for a query without input. */
export const toInputText = ({ kind, input }: ApiRequest): string =>
  input instanceof JsonText ? input.text : (JSON.stringify(kind === 'query' ? input : (input ?? {})) ?? '');

const toQueryString = (inputText: string): string => inputText && `?input=${encodeURIComponent(inputText)}`;

/** Converts an unsuccessful or unexpected response to an `AppError`. */
export const toResponseError = (response: FetchResponse, body: unknown, url: string): AppError => {
  const problem = readErrorBody(body);
  // A proxy that changes the path causes an unknown path, which does not mean that a resource is gone.
  if (problem !== null && problem.data.reason !== 'unknown-path') return problemToError(problem, response);
  const { status } = response;
  if (isGatewayStatus(status)) return unreachableError(url, `status ${status}`);
  return toProxyError(response, url) ?? notQuorateError(url, status);
};

const toStreamError = (text: string, url: string): AppError => {
  const problem = readErrorShape(tryParseJson(text));
  return problem === null ? notQuorateError(url, 200) : problemToError(problem, null);
};

/**
 * Creates the error for a response from something other than Quorate, such as a proxy, a login page or another program
 * on that port. This error is not retried.
 */
const notQuorateError = (url: string, status: number): AppError =>
  new AppError('INTERNAL', {
    message: `${url} returned HTTP ${status} with a response that is not from the Quorate API`,
    hint: 'Check any proxy in front of the replica. If there is none, the client and server versions may differ. Reload the dashboard or update the client.',
    data: { url, status, reason: 'not-quorate' },
  });

export const problemToError = (problem: Problem, response: FetchResponse | null): AppError => {
  const retryAfter = response?.headers.get('retry-after') ?? null;
  const data = { ...problem.data, requestId: problem.requestId, ...(retryAfter === null ? {} : { retryAfter }) };
  return toReplicaError({
    code: problem.code,
    message: problem.detail,
    hint: problem.hint,
    steps: problem.steps,
    data,
  });
};

/** Converts an error that a replica sent, for a request or for one item of a batch, to an `AppError`. */
export const toReplicaError = ({ code, message, hint, steps, data }: ItemError & Pick<Problem, 'steps'>): AppError => {
  // A newer daemon may use codes that this client does not know. Its code and message are passed on as text.
  if (!isErrorCode(code)) return new AppError('INTERNAL', { message: `${code}: ${message}`, hint, steps, data });
  return new AppError(code, { message, hint, steps, data });
};
