/**
 * The shared client's way out of this process: HTTP and TLS by Node itself, because `fetch` can neither be told whom to trust nor reach an admin
 * socket. It sends nothing before the other end has proven who it is, and nothing unencrypted beyond this host.
 */

import type http from 'node:http';
import type https from 'node:https';
import type { FetchInit } from '@quorate/client/ports';
import { isLoopbackHost } from '@quorate/core/config/address';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { type StreamedBody, sendHttp } from '@quorate/kit/http-send';
import { socketFailure } from '@quorate/kit/socket-failure';
import { SOCKET_SCHEME } from './target';
import type { Trust } from './trust';

/** Health routes are those of the public listener; a socket that answers anything at all is alive. */
const HEALTH_ROUTES: ReadonlySet<string> = new Set(['/healthz', '/readyz']);
const SOCKET_HEALTH_ROUTE = '/local/state';
/** Answers that must not have a body. */
const BODILESS: ReadonlySet<number> = new Set([204, 205, 304]);

type NodeFetchInit = Omit<FetchInit, 'body'> & { readonly body?: string | StreamedBody };
export type NodeFetch = (address: string, init: NodeFetchInit) => Promise<Response>;

/** `socketPath`: the one admin socket that may be asked; null: none. Throws AppError, DAEMON_UNREACHABLE (data.reason: a SocketFailure) among them. */
export const createNodeFetch =
  (trust: Trust, socketPath: string | null): NodeFetch =>
  async (address, init) => {
    init.signal?.throwIfAborted();
    const { method = 'GET', headers, body, signal = new AbortController().signal } = init;
    const route = await routeTo(trust, socketPath, { address, signal });
    try {
      return responseOf(
        await sendHttp({ url: route.url, headers, body, options: { ...route.options, method, signal } }),
        route.isHealth,
      );
    } catch (cause) {
      signal.throwIfAborted();
      if (isAppError(cause)) throw cause;
      const reason = socketFailure(cause);
      throw new AppError('DAEMON_UNREACHABLE', {
        message: `no response from ${route.origin} (${reason})`,
        cause,
        data: { reason, url: route.origin },
      });
    }
  };

/** Where a request goes, and whom it trusts there. */
export const routeTo = async (
  trust: Trust,
  socketPath: string | null,
  { address, signal }: { address: string; signal: AbortSignal },
): Promise<Route> =>
  socketPath !== null && address.startsWith(`${SOCKET_SCHEME}${socketPath}/`)
    ? routeToSocket(socketPath, address)
    : routeToUrl(trust, address, signal);

export type Route = {
  readonly url: string;
  /** How it is named in messages. */
  readonly origin: string;
  readonly options: https.RequestOptions;
  /** A question to a socket whether it lives: any answer will do. */
  readonly isHealth: boolean;
};

const routeToSocket = (socketPath: string, address: string): Route => {
  const path = address.slice(SOCKET_SCHEME.length + socketPath.length);
  const isHealth = HEALTH_ROUTES.has(path);
  return {
    url: `http://localhost${isHealth ? SOCKET_HEALTH_ROUTE : path}`,
    origin: socketPath,
    options: { socketPath },
    isHealth,
  };
};

const routeToUrl = async (trust: Trust, address: string, signal: AbortSignal): Promise<Route> => {
  const url = new URL(address);
  if (url.protocol === 'https:')
    return { url: address, origin: url.origin, options: await trust(url, signal), isHealth: false };
  // Endpoints that were named have been checked; this holds for those that the cluster told.
  if (url.protocol === 'http:' && isLoopbackHost(url.hostname))
    return { url: address, origin: url.origin, options: {}, isHealth: false };
  throw new AppError('INVALID_INPUT', {
    message: `cannot use ${url.origin} because plain HTTP would send credentials over the network unencrypted`,
  });
};

const responseOf = (incoming: http.IncomingMessage, isHealth: boolean): Response => {
  const status = isHealth ? 200 : (incoming.statusCode ?? 502);
  const headers = new Headers();
  for (const [name, value] of Object.entries(incoming.headers))
    if (value !== undefined) headers.set(name, String(value));
  if (BODILESS.has(status)) incoming.resume();
  return new Response(BODILESS.has(status) ? null : streamOf(incoming), { status, headers });
};

const streamOf = (incoming: http.IncomingMessage): ReadableStream<Uint8Array> => {
  const chunks = (incoming as AsyncIterable<Buffer>)[Symbol.asyncIterator]();
  return new ReadableStream<Uint8Array>({
    pull: async (controller) => {
      const next = await chunks.next();
      if (next.done === true) controller.close();
      else controller.enqueue(new Uint8Array(next.value));
    },
    cancel: () => void incoming.destroy(),
  });
};
