import type http from 'node:http';
import type https from 'node:https';
import type { PeerCertificate, SecureContext } from 'node:tls';
import { AppError } from '@quorate/core/errors/app-error';
import { sendHttp } from './http-send';
import { type SocketFailure, socketFailure } from './socket-failure';

const DEFAULT_TIMEOUT_MS = 10_000;
const DEFAULT_MAX_BYTES = 1024 * 1024;

export type TlsOptions = {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  /** Made of those three, for many connections. */
  readonly secureContext?: SecureContext;
  readonly servername?: string;
  readonly minVersion?: 'TLSv1.2' | 'TLSv1.3';
  /** False: whoever answers. For what holds no secret and is believed by nobody. */
  readonly rejectUnauthorized?: false;
  readonly checkServerIdentity?: (host: string, certificate: PeerCertificate) => Error | undefined;
};

export type JsonRequest = {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** http:, https:; with `socketPath` only its path counts. */
  readonly url: string;
  /** Sent as JSON; undefined sends none. */
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  readonly tls?: TlsOptions;
  /** A keep-alive agent; default: one connection for this request alone. */
  readonly agent?: http.Agent | https.Agent;
  readonly socketPath?: string;
  readonly signal?: AbortSignal;
  /** Of the whole exchange. Default 10,000. */
  readonly timeoutMs?: number;
  /** Largest answer read. Default 1 MiB. */
  readonly maxBytes?: number;
};
/** `json` is undefined when the answer had no body. */
export type JsonResponse = {
  readonly status: number;
  readonly json: unknown;
  readonly headers: http.IncomingHttpHeaders;
};

/**
 * One JSON exchange; any status is a result. Throws DAEMON_UNREACHABLE when no readable answer arrives, with data.reason (a
 * SocketFailure, "not-json" or "too-large"), data.url and data.sent (false: the other side has not seen the request); rejects with `signal.reason` when cancelled. An AppError from `checkServerIdentity` comes through unchanged.
 */
export const requestJson = async (request: JsonRequest): Promise<JsonResponse> => {
  const { timeoutMs = DEFAULT_TIMEOUT_MS, signal } = request;
  signal?.throwIfAborted();
  const limit = new AbortController();
  const end = (): void => limit.abort();
  const timer = setTimeout(end, timeoutMs).unref();
  signal?.addEventListener('abort', end, { once: true });
  const state = { sent: false };
  try {
    return await exchange(request, limit.signal, state);
  } catch (error) {
    signal?.throwIfAborted();
    if (error instanceof AppError) throw error;
    throw unreachable(request, {
      reason: limit.signal.aborted ? 'timeout' : socketFailure(error),
      sent: state.sent,
      cause: error,
    });
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener('abort', end);
  }
};

/** `requestJson` with POST. */
export const postJson = (request: Omit<JsonRequest, 'method'>): Promise<JsonResponse> =>
  requestJson({ ...request, method: 'POST' });

const exchange = async (request: JsonRequest, limit: AbortSignal, state: { sent: boolean }): Promise<JsonResponse> => {
  const body = request.body === undefined ? undefined : JSON.stringify(request.body);
  const incoming = await sendHttp({
    url: request.url,
    headers: {
      accept: 'application/json',
      ...(body === undefined ? {} : { 'content-type': 'application/json' }),
      ...request.headers,
    },
    body,
    options: {
      ...(request.socketPath === undefined ? request.tls : { socketPath: request.socketPath }),
      method: request.method,
      signal: limit,
      agent: request.agent ?? false,
    },
    onConnected: () => {
      state.sent = true;
    },
  });
  return readBody(incoming, request);
};

const readBody = async (incoming: http.IncomingMessage, request: JsonRequest): Promise<JsonResponse> => {
  const { maxBytes = DEFAULT_MAX_BYTES } = request;
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of incoming as AsyncIterable<Buffer>) {
    size += chunk.length;
    if (size > maxBytes) throw unreachable(request, { reason: 'too-large', sent: true });
    chunks.push(chunk);
  }
  const text = Buffer.concat(chunks).toString('utf8');
  const answer = { status: incoming.statusCode ?? 0, headers: incoming.headers };
  if (text === '') return { ...answer, json: undefined };
  try {
    return { ...answer, json: JSON.parse(text) as unknown };
  } catch (error) {
    throw unreachable(request, { reason: 'not-json', sent: true, cause: error });
  }
};

type Silence = {
  readonly reason: SocketFailure | 'not-json' | 'too-large';
  readonly sent: boolean;
  readonly cause?: unknown;
};

const unreachable = (request: JsonRequest, { reason, sent, cause }: Silence): AppError => {
  const url = request.socketPath ?? new URL(request.url).origin;
  return new AppError('DAEMON_UNREACHABLE', {
    message: `no response from ${url} (${reason})`,
    cause,
    data: { reason, sent, url },
  });
};
