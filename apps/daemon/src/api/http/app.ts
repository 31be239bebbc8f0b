/**
 * The Fastify instance under every listener: sizes, times, request ids, errors as problems, a debug line per request, a close that
 * ends within its time. It knows no route. Query strings, headers and bodies never reach the log.
 */
import http from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import type { SecureVersion, TlsOptions } from 'node:tls';
import { isTooDeep, tooDeep } from '@quorate/core/api/depth';
import { AppError } from '@quorate/core/errors/app-error';
import { randomHex } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import Fastify, { type FastifyInstance, type FastifyRequest } from 'fastify';
import { amongProxies, type Connections, trackConnections } from './connections';
import { refuseConnection, sendProblem } from './problem-reply';

/** Largest request body: the largest legitimate one is a certificate request. */
export const BODY_LIMIT_BYTES = 64 * 1024;
const HEADER_LIMIT_BYTES = 16 * 1024;
/** All headers must have arrived by then, the whole request by the second: a trickling client is cut off. */
const HEADERS_TIMEOUT_MS = 10_000;
const REQUEST_TIMEOUT_MS = 20_000;
/** How long a connection may be silent; event streams speak every 10 s, the slowest mutation answers within a minute. */
const SILENCE_TIMEOUT_MS = 90_000;
const KEEP_ALIVE_MS = 30_000;
const TLS_HANDSHAKE_MS = 10_000;
const MAX_CONNECTIONS = 2_048;
/** Part of all connections that strangers from one address may have. */
const SHARE = 1 / 8;
const DEFAULT_GRACE_MS = 3_000;
/** A request id from a proxy is taken over when it looks like one. */
const REQUEST_ID = /^[A-Za-z0-9._-]{8,64}$/;

/** `certPem`: leaf first, then the CA, so that a client that only knows the CA's fingerprint can check it. */
export type ServerCertificate = {
  readonly certPem: string;
  readonly keyPem: string;
  /** Whose client certificates are asked for; only the replica listener asks. */
  readonly caPem?: string;
};

export type AppTls = {
  readonly certificate: () => ServerCertificate;
  readonly minVersion: SecureVersion;
  readonly options?: TlsOptions;
};

export type AppOptions = {
  readonly logger: Logger;
  /** Aborts when the replica begins to stop: new requests are told so from then on, and those under way are finished. */
  readonly stopping?: AbortSignal | undefined;
  readonly tls: AppTls | null;
  /** One proxy in front is believed about the address of the client. */
  readonly behindProxy?: boolean;
  /** Addresses and networks of the proxies; none: those near by. */
  readonly proxies?: readonly string[] | undefined;
  readonly maxConnections?: number;
  /** Of every answer, unless its route says otherwise. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Only a request for a WebSocket is an upgrade here; one that offers anything else, such as h2c, is answered like any other. */
  readonly takesWebSockets?: true;
  /** By when all headers must have arrived. Default 10,000. */
  readonly headersTimeoutMs?: number;
};

export type App = {
  readonly fastify: FastifyInstance;
  /** Aborts when nothing new is taken any more. */
  readonly closing: AbortSignal;
  /** The caller of this request is known: its connection counts no more towards the share of strangers. */
  readonly signedIn: (request: FastifyRequest) => void;
  /** Takes the present certificate for all new connections. */
  readonly reloadTls: () => void;
  /** Stops accepting, lets running requests end, then cuts what is left after `graceMs` (default 3,000). Idempotent. */
  readonly close: (options?: { readonly graceMs?: number }) => Promise<void>;
};

/** Builds the instance; add routes, then `listen`. */
export const createApp = (options: AppOptions): App => {
  const { logger, tls } = options;
  const closing = new AbortController();
  const servers: http.Server[] = [];
  const connections: Connections[] = [];
  const isProxy = options.behindProxy === true ? amongProxies(options.proxies ?? []) : () => false;
  const fastify = Fastify({
    serverFactory: (handler) => {
      const server = createServer(options, handler);
      servers.push(server);
      const max = options.maxConnections ?? MAX_CONNECTIONS;
      connections.push(trackConnections(server, { max, share: Math.ceil(max * SHARE), isProxy }));
      return server;
    },
    logger: false,
    bodyLimit: BODY_LIMIT_BYTES,
    exposeHeadRoutes: false,
    return503OnClosing: false,
    trustProxy: options.behindProxy === true && ((address, hop) => hop === 0 && isProxy(address)),
    requestIdHeader: false,
    genReqId: (request) => requestIdOf(request.headers['x-request-id']),
    clientErrorHandler: refuseConnection,
    frameworkErrors: (error, request, reply) => sendProblem({ error, request, reply, logger }),
  });
  // A text/plain body would be a form's way around CORS; JSON is the only language spoken here.
  fastify.removeContentTypeParser('text/plain');
  addJsonParser(fastify);
  fastify.setErrorHandler((error, request, reply) => sendProblem({ error, request, reply, logger }));
  addHooks(fastify, options, closing.signal);
  const refuse = (): void => closing.abort(new AppError('STOPPING', { message: 'this replica is stopping' }));
  if (options.stopping?.aborted) refuse();
  options.stopping?.addEventListener('abort', refuse, { once: true });

  let closed: Promise<void> | null = null;
  return Object.freeze({
    fastify,
    closing: closing.signal,
    signedIn: ({ raw }: FastifyRequest) => {
      for (const one of connections) one.signedIn(raw.socket);
    },
    reloadTls: () => {
      if (tls === null) return;
      for (const server of servers) if (server instanceof https.Server) server.setSecureContext(secureContextOf(tls));
    },
    close: ({ graceMs = DEFAULT_GRACE_MS } = {}) => {
      refuse();
      closed ??= closeApp(fastify, connections, graceMs);
      return closed;
    },
  });
};

/** A listener on both families sees IPv4 clients as ::ffff:a.b.c.d. Limits, sessions and the audit log know them by a.b.c.d, whatever is listened on. */
const showPlainAddress = (socket: Socket): void => {
  const plain = /^::ffff:(\d+\.\d+\.\d+\.\d+)$/i.exec(socket.remoteAddress ?? '')?.[1];
  if (plain !== undefined) Object.defineProperty(socket, 'remoteAddress', { value: plain });
};

const createServer = (options: AppOptions, handler: http.RequestListener): http.Server => {
  const headersTimeout = options.headersTimeoutMs ?? HEADERS_TIMEOUT_MS;
  const limits = {
    ...(options.takesWebSockets ? { IncomingMessage: WebSocketsOnly } : {}),
    maxHeaderSize: HEADER_LIMIT_BYTES,
    headersTimeout,
    // Asked for by the hooks, of all but the health routes.
    requireHostHeader: false,
    requestTimeout: REQUEST_TIMEOUT_MS,
    keepAliveTimeout: KEEP_ALIVE_MS,
    connectionsCheckingInterval: Math.min(2_000, headersTimeout),
  };
  const server =
    options.tls === null ? http.createServer(limits, handler) : createTlsServer(options.tls, limits, handler);
  server.setTimeout(SILENCE_TIMEOUT_MS);
  // Beyond the share-out, for what comes before the connections that it cuts are gone.
  server.maxConnections = 2 * (options.maxConnections ?? MAX_CONNECTIONS);
  for (const event of ['connection', 'secureConnection']) server.prependListener(event, showPlainAddress);
  return server;
};

/** Once a server listens for upgrades, Node takes every request that offers one away from it, body and all; Node 20 gives no other say in that. */
class WebSocketsOnly extends http.IncomingMessage {
  declare offersUpgrade: boolean | null;
  get upgrade(): boolean {
    return (
      this.offersUpgrade === true &&
      (this.method === 'CONNECT' || (this.method === 'GET' && this.headers.upgrade?.toLowerCase() === 'websocket'))
    );
  }
  set upgrade(offers: boolean | null) {
    this.offersUpgrade = offers;
  }
}

const createTlsServer = (tls: AppTls, limits: http.ServerOptions, handler: http.RequestListener): http.Server =>
  https.createServer({ ...limits, ...secureContextOf(tls), handshakeTimeout: TLS_HANDSHAKE_MS }, handler);

const secureContextOf = (tls: AppTls): TlsOptions => {
  const { certPem, keyPem, caPem } = tls.certificate();
  // Without any `ca` Node reads the roots of the web, which no listener asks for: 1.4 MB.
  return { ...tls.options, cert: certPem, key: keyPem, minVersion: tls.minVersion, ca: caPem ?? [] };
};

const requestIdOf = (header: string | string[] | undefined): string =>
  typeof header === 'string' && REQUEST_ID.test(header) ? header : randomHex(8);

/** An empty body is no body, whatever its declared type; all else must be JSON without "__proto__" and its like, and of bounded depth. */
const addJsonParser = (fastify: FastifyInstance): void => {
  const parse = fastify.getDefaultJsonParser('error', 'error');
  fastify.removeContentTypeParser('application/json');
  fastify.addContentTypeParser('application/json', { parseAs: 'string' }, (request, text: string, done) => {
    if (text.length === 0) return done(null, undefined);
    return parse(request, text, (error, value: unknown) =>
      error === null && isTooDeep(value) ? done(tooDeep()) : done(error, value),
    );
  });
};

/** With callbacks, as all hooks that every request passes: a promise for each costs more than what they do. */
const addHooks = (fastify: FastifyInstance, { logger, headers }: AppOptions, closing: AbortSignal): void => {
  const usual = { 'cache-control': 'no-store', ...headers };
  fastify.addHook('onRequest', (request, reply, done) => {
    reply.headers(usual).header('x-request-id', request.id);
    if (
      request.headers.host === undefined &&
      request.raw.httpVersion === '1.1' &&
      request.routeOptions.config.alwaysAnswers !== true
    )
      return done(new AppError('INVALID_INPUT', { message: 'the Host header is missing' }));
    if (!closing.aborted) return done();
    reply.header('connection', 'close');
    done(request.routeOptions.config.alwaysAnswers === true ? undefined : closing.reason);
  });
  if (logger.dropsDebug) return;
  fastify.addHook('onResponse', (request, reply, done) => {
    const { method, id, ip } = request;
    // The route, not the URL: a query string may hold what nobody should read.
    logger.debug(
      {
        method,
        route: request.routeOptions.url ?? null,
        status: reply.statusCode,
        durationMs: Math.round(reply.elapsedTime),
        requestId: id,
        from: ip,
      },
      'request completed',
    );
    done();
  });
};

const closeApp = async (
  fastify: FastifyInstance,
  connections: readonly Connections[],
  graceMs: number,
): Promise<void> => {
  const force = setTimeout(() => {
    for (const one of connections) one.destroy();
  }, graceMs);
  try {
    const closed = fastify.close();
    for (const one of connections) one.drain();
    await closed;
  } finally {
    clearTimeout(force);
  }
};

declare module 'fastify' {
  interface FastifyContextConfig {
    /** The route answers also while the listener closes, and is never rate limited: health routes. */
    alwaysAnswers?: boolean;
  }
}
