// A small JSON client for HTTP, HTTPS and Unix sockets, used to call replicas and the local daemon.

import type http from 'node:http';
import type https from 'node:https';
import type { PeerCertificate, SecureContext } from 'node:tls';
import { AppError } from '@quorate/core/errors/app-error';
import { sendHttp } from './http-send';
import { classifySocketError, type SocketFailure } from './socket-failure';

const DEFAULT_TIMEOUT_MS = 10_000;
const DEFAULT_MAX_BYTES = 1024 * 1024;

/** The TLS options of a request. Certificates and keys are in PEM format. */
export type TlsOptions = {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  /** A context created from `ca`, `cert` and `key`, which many connections can share. */
  readonly secureContext?: SecureContext;
  readonly servername?: string;
  readonly ALPNProtocols?: string[];
  readonly minVersion?: 'TLSv1.2' | 'TLSv1.3';
  /**
   * False disables certificate verification. Use it only if the request has no secret and the response is not trusted.
   */
  readonly rejectUnauthorized?: false;
  readonly checkServerIdentity?: (host: string, certificate: PeerCertificate) => Error | undefined;
};

export type JsonRequest = {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** An http or https URL. If `socketPath` is set, only the path of the URL is used. */
  readonly url: string;
  /** The value to send as JSON. If it is undefined, the request has no body. */
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  readonly tls?: TlsOptions;
  /** A keep-alive agent. By default, the request uses its own connection. */
  readonly agent?: http.Agent | https.Agent;
  readonly socketPath?: string;
  readonly signal?: AbortSignal;
  /** The timeout for the entire request and response. Default: 10,000. */
  readonly timeoutMs?: number;
  /** The maximum size of the response body. Default: 1 MiB. */
  readonly maxBytes?: number;
};
/** A parsed response. `json` is undefined if the response has no body. */
export type JsonResponse = {
  readonly status: number;
  readonly json: unknown;
  readonly headers: http.IncomingHttpHeaders;
};

/**
 * Sends one JSON request. A response with any HTTP status is a result, not an error.
 *
 * @throws AppError `DAEMON_UNREACHABLE` if no readable response arrives. Its data contains `url`, `reason` (a
 *   SocketFailure, `not-json` or `too-large`) and `sent` (false if the server cannot have received the request). An
 *   AppError from `checkServerIdentity` and the abort reason of the signal are thrown unchanged.
 */
export const requestJson = async (request: JsonRequest): Promise<JsonResponse> => {
  const { timeoutMs = DEFAULT_TIMEOUT_MS, signal } = request;
  signal?.throwIfAborted();
  const deadline = new AbortController();
  const abort = (): void => deadline.abort();
  const timer = setTimeout(abort, timeoutMs).unref();
  signal?.addEventListener('abort', abort, { once: true });
  const state = { sent: false };
  try {
    return await sendAndRead(request, deadline.signal, state);
  } catch (error) {
    signal?.throwIfAborted();
    if (error instanceof AppError) throw error;
    throw unreachableError(request, {
      reason: deadline.signal.aborted ? 'timeout' : classifySocketError(error),
      sent: state.sent,
      cause: error,
    });
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener('abort', abort);
  }
};

const sendAndRead = async (
  request: JsonRequest,
  deadline: AbortSignal,
  state: { sent: boolean },
): Promise<JsonResponse> => {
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
      signal: deadline,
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
    if (size > maxBytes) throw unreachableError(request, { reason: 'too-large', sent: true });
    chunks.push(chunk);
  }
  const text = Buffer.concat(chunks).toString('utf8');
  const head = { status: incoming.statusCode ?? 0, headers: incoming.headers };
  if (text === '') return { ...head, json: undefined };
  try {
    return { ...head, json: JSON.parse(text) as unknown };
  } catch (error) {
    throw unreachableError(request, { reason: 'not-json', sent: true, cause: error });
  }
};

type RequestFailure = {
  readonly reason: SocketFailure | 'not-json' | 'too-large';
  readonly sent: boolean;
  readonly cause?: unknown;
};

const unreachableError = (request: JsonRequest, { reason, sent, cause }: RequestFailure): AppError => {
  const url = request.socketPath ?? new URL(request.url).origin;
  return new AppError('DAEMON_UNREACHABLE', {
    message: `no response from ${url} (${reason})`,
    cause,
    data: { reason, sent, url },
  });
};
