// A minimal HTTP client that tests use to call replicas over TCP or a Unix socket.

import { type Agent, request as httpRequest, type IncomingHttpHeaders } from 'node:http';
import { request as httpsRequest } from 'node:https';

/** Where to send a request: a TCP address, or a Unix socket such as that of a forwarder into a network namespace. */
export type HttpTarget =
  | { readonly host: string; readonly port: number; readonly isTls?: boolean }
  | { readonly socketPath: string; readonly isTls?: boolean };

export type HttpRequest = {
  readonly method?: 'GET' | 'POST' | 'DELETE' | 'PATCH' | 'PUT' | 'HEAD' | 'OPTIONS';
  readonly path: string;
  readonly token?: string;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  /** The timeout for the entire request. Defaults to 10,000 ms. */
  readonly timeoutMs?: number;
  readonly agent?: Agent;
};

export type HttpResponse = {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
  readonly durationMs: number;
};

/** Sends one HTTP request and returns the response, whatever its status. Rejects on a connection error or timeout. */
export const sendHttpRequest = (target: HttpTarget, call: HttpRequest): Promise<HttpResponse> =>
  new Promise((resolve, reject) => {
    const startedAt = performance.now();
    const body = call.body === undefined ? undefined : JSON.stringify(call.body);
    const { timeoutMs = 10_000 } = call;
    const signal = AbortSignal.timeout(timeoutMs);
    const fail = (error: Error): void =>
      reject(
        signal.aborted
          ? new DOMException(`${call.path} got no response within ${timeoutMs / 1_000} s`, 'AbortError')
          : error,
      );
    const request = (target.isTls ? httpsRequest : httpRequest)(
      {
        ...target,
        // The certificate is issued by the test cluster's own CA.
        rejectUnauthorized: false,
        path: call.path,
        method: call.method ?? 'GET',
        agent: call.agent ?? false,
        signal,
        headers: {
          accept: 'application/json',
          ...(call.token ? { authorization: `Bearer ${call.token}` } : {}),
          ...(body === undefined
            ? {}
            : { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) }),
          ...call.headers,
        },
      },
      (response) => {
        const chunks: Buffer[] = [];
        response.on('data', (chunk: Buffer) => chunks.push(chunk));
        response.on('error', fail);
        response.on('end', () =>
          resolve({
            status: response.statusCode ?? 0,
            headers: response.headers,
            text: Buffer.concat(chunks).toString('utf8'),
            durationMs: performance.now() - startedAt,
          }),
        );
      },
    );
    request.on('error', fail);
    request.end(body);
  });

/** Parses the response body as JSON. Returns null if the body is not valid JSON. */
export const parseJsonBody = (response: HttpResponse): unknown => {
  try {
    return JSON.parse(response.text);
  } catch {
    return null;
  }
};
