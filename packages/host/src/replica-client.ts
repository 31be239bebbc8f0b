/**
 * The client for the replica listeners of other replicas (TLS 1.3 with the cluster CA). It validates responses against
 * a schema. An error response (a problem document) is converted back to the AppError that the other replica threw, so
 * callers handle remote and local errors alike.
 */
import { X509Certificate } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import type { Duplex } from 'node:stream';
import { createSecureContext, TLSSocket } from 'node:tls';
import { AppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { ProblemSchema } from '@quorate/core/errors/problem';
import { TUNNEL_PATH, TUNNEL_PROTOCOL } from '@quorate/core/join/wire';
import { NODE_LINK_PROTOCOL, RELAYED_LINK_HEADER, RELAYED_LINK_PATH } from '@quorate/core/nodes/node-wire';
import { QUORATE_VERSION } from '@quorate/core/version';
import { VERSION_HEADER } from '@quorate/core/versions/oldest-supported';
import { freeBuffer, readBlocks, receiveCopies } from '@quorate/kit/blocks';
import { type JsonResponse, requestJson, type TlsOptions } from '@quorate/kit/http-json';
import { sendHttp } from '@quorate/kit/http-send';
import { getPeerChain } from '@quorate/kit/peer-chain';
import { classifySocketError } from '@quorate/kit/socket-failure';
import type * as z from 'zod';

export type ReplicaCall<S extends z.ZodType> = {
  /** The base URL of the replica listener, such as `https://host:8443`. */
  readonly url: string;
  readonly method: 'GET' | 'POST';
  /** The request path. The paths of the replica protocol are defined in `@quorate/core`. */
  readonly path: string;
  readonly body?: unknown;
  readonly schema: S;
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number;
};

export type ReplicaClient = {
  /**
   * Sends a JSON request and returns the validated response.
   *
   * @throws The other replica's AppError, `DAEMON_UNREACHABLE`, or `RECORD_UNREADABLE` if the response does not match
   *   the schema.
   */
  readonly call: <S extends z.ZodType>(call: ReplicaCall<S>) => Promise<z.output<S>>;
  /** Streams a large response. Throws the same errors as `call`, and also throws if the response is truncated. */
  readonly stream: (file: {
    readonly url: string;
    readonly path: string;
    /** Yields large blocks, and frees each block when the next one is requested. */
    readonly inBlocks?: boolean;
    readonly signal: AbortSignal;
  }) => AsyncIterable<Uint8Array>;
  /**
   * Reads a replica's clock, in Unix milliseconds with a precision of one second. Certificate dates are ignored, so
   * this works when a wrong clock makes normal requests fail. Returns null if no replica of this cluster responds.
   */
  readonly readClock: (url: string, signal: AbortSignal) => Promise<number | null>;
  /** Opens a tunnel to the etcd behind a replica listener, for a standby. Throws the same errors as `call`. */
  readonly tunnel: (url: string) => Promise<Duplex>;
  /** Passes a node's link to a replica. `caller` identifies the node. Throws the same errors as `call`. */
  readonly relayLink: (url: string, caller: object) => Promise<Duplex>;
  /** Closes all connections. With `gently`, requests in progress are allowed to finish. */
  readonly close: (mode?: 'gently') => void;
};

/** The peer is considered dead if no data arrives for this long. */
const IDLE_TIMEOUT_MS = 20_000;
const CLOCK_TIMEOUT_MS = 900;
const UPGRADE_TIMEOUT_MS = 3_000;
const MAX_PROBLEM_CHARS = 64 * 1024;
/** The listener rejects replicas and nodes that do not state a supported version. */
const COMMON_HEADERS = { [VERSION_HEADER]: QUORATE_VERSION };

/** Creates a client with a keep-alive connection pool. Create a new client when the certificates are renewed. */
export const createReplicaClient = (tlsOptions: TlsOptions): ReplicaClient => {
  // Parse the keys and certificates once. That is the slowest part of connecting, and reconnects are frequent while
  // replicas are down.
  const tls = { ...tlsOptions, secureContext: createSecureContext(tlsOptions) };
  const agent = new Agent({ keepAlive: true, maxSockets: 4, ...tls });
  // Downloads use their own pool, so that they cannot occupy the few connections that health polling needs.
  const bulkAgent = new Agent(tls);
  return {
    call: async (call) => {
      const response = await requestJson({
        method: call.method,
        url: new URL(call.path, call.url).href,
        body: call.body,
        headers: COMMON_HEADERS,
        agent,
        tls,
        ...(call.signal ? { signal: call.signal } : {}),
        ...(call.timeoutMs === undefined ? {} : { timeoutMs: call.timeoutMs }),
      });
      if (response.status >= 300) throw toRemoteError(call.url, response);
      const parsed = call.schema.safeParse(response.json);
      if (parsed.success) return parsed.data;
      throw new AppError('RECORD_UNREADABLE', {
        message: `${call.url} sent a response that this version of Quorate cannot parse`,
        cause: parsed.error,
      });
    },
    readClock: async (url, signal) => {
      try {
        // Disable session resumption, because a resumed session presents no certificate.
        const uncachedAgent = new Agent({ maxCachedSessions: 0 });
        const deadline = AbortSignal.any([signal, AbortSignal.timeout(CLOCK_TIMEOUT_MS)]);
        const response = await sendGet(url, {
          ...tls,
          rejectUnauthorized: false,
          agent: uncachedAgent,
          signal: deadline,
        });
        response.resume();
        const [leaf, issuer] = response.socket instanceof TLSSocket ? getPeerChain(response.socket) : [];
        const { publicKey } = new X509Certificate(tls.ca ?? '');
        const isSignedByClusterCa =
          leaf?.verify(issuer?.ca && issuer.verify(publicKey) ? issuer.publicKey : publicKey) ?? false;
        const remoteTimeMs = Date.parse(response.headers.date ?? '');
        return isSignedByClusterCa && !Number.isNaN(remoteTimeMs) ? remoteTimeMs : null;
      } catch {
        return null;
      }
    },
    stream: (file) => streamFrom(file, { ...tls, agent: bulkAgent }),
    close: (mode) => {
      for (const pool of [agent, bulkAgent]) {
        if (mode === 'gently') drainPool(pool);
        else pool.destroy();
      }
    },
    tunnel: (url) => openUpgradedConnection(url, { path: TUNNEL_PATH, protocol: TUNNEL_PROTOCOL, tls }),
    relayLink: (url, caller) => {
      const headers = { [RELAYED_LINK_HEADER]: JSON.stringify(caller) };
      return openUpgradedConnection(url, { path: RELAYED_LINK_PATH, protocol: NODE_LINK_PROTOCOL, tls, headers });
    },
  };
};

const drainPool = (pool: Agent): void => {
  pool.maxFreeSockets = 0;
  for (const socket of Object.values(pool.freeSockets).flat()) socket?.destroy();
};

type Upgrade = {
  readonly path: string;
  readonly protocol: string;
  readonly tls: TlsOptions;
  readonly headers?: Readonly<Record<string, string>>;
  /** How long the replica may stay silent once its host has accepted the TCP connection. Default: 3,000 ms. */
  readonly responseTimeoutMs?: number;
};

/**
 * Connects to a replica listener and switches to another protocol with an HTTP Upgrade. Throws the same errors as
 * `ReplicaClient.call`.
 */
export const openUpgradedConnection = (
  url: string,
  { path, protocol, tls, headers: extraHeaders, responseTimeoutMs = UPGRADE_TIMEOUT_MS }: Upgrade,
): Promise<Duplex> =>
  new Promise((resolve, reject) => {
    const headers = { ...COMMON_HEADERS, ...extraHeaders, connection: 'upgrade', upgrade: protocol };
    let connection: Duplex | undefined;
    const onread = receiveCopies((chunk) => connection?.push(chunk) ?? false);
    const options = { ...tls, headers, onread, agent: new Agent(), timeout: UPGRADE_TIMEOUT_MS };
    const upgradeRequest = request(new URL(path, url), options);
    upgradeRequest.once('socket', (socket) => {
      connection = socket.once('connect', () => socket.setTimeout(responseTimeoutMs));
    });
    upgradeRequest.on('upgrade', (_response, socket, head) => {
      socket.setTimeout(0).setNoDelay().setKeepAlive(true, IDLE_TIMEOUT_MS).unshift(head);
      resolve(socket);
    });
    upgradeRequest.on(
      'response',
      (response) =>
        void readProblem(response).then(
          (json) => reject(toRemoteError(url, { status: response.statusCode ?? 0, json, headers: {} })),
          reject,
        ),
    );
    upgradeRequest.on('timeout', () => upgradeRequest.destroy());
    upgradeRequest.on('error', (cause) =>
      reject(
        new AppError('DAEMON_UNREACHABLE', {
          message: `no response from ${url} (${classifySocketError(cause)})`,
          cause,
        }),
      ),
    );
    upgradeRequest.end();
  });

type StreamFile = Parameters<ReplicaClient['stream']>[0];

async function* streamFrom(
  { url, path, inBlocks = false, signal }: StreamFile,
  options: TlsOptions & { readonly agent: Agent },
): AsyncGenerator<Uint8Array> {
  const idleTimeout = new AbortController();
  const startTimer = () => setTimeout(() => idleTimeout.abort(), IDLE_TIMEOUT_MS);
  let timer = startTimer();
  let response: IncomingMessage | undefined;
  try {
    response = await (inBlocks ? sendBulkGet : sendGet)(new URL(path, url).href, {
      ...options,
      signal: AbortSignal.any([signal, idleTimeout.signal]),
    });
    if (response.statusCode !== 200)
      throw toRemoteError(url, {
        status: response.statusCode ?? 0,
        json: await readProblem(response),
        headers: response.headers,
      });
    for await (const chunk of inBlocks ? readBlocks(response) : (response as AsyncIterable<Buffer>)) {
      // The time that a slow consumer needs for a block says nothing about the peer.
      clearTimeout(timer);
      yield chunk;
      timer = startTimer();
    }
  } catch (cause) {
    signal.throwIfAborted();
    if (cause instanceof AppError) throw cause;
    const reason = idleTimeout.signal.aborted ? 'timeout' : classifySocketError(cause);
    throw new AppError('DAEMON_UNREACHABLE', {
      message: `incomplete response from ${url} (${reason})`,
      cause,
      data: { reason, url },
    });
  } finally {
    clearTimeout(timer);
    response?.destroy();
  }
}

type GetOptions = TlsOptions & { readonly agent: Agent; readonly signal: AbortSignal };
const GET_HEADERS = { ...COMMON_HEADERS, accept: 'application/octet-stream' };

const sendGet = (url: string, options: GetOptions): Promise<IncomingMessage> =>
  sendHttp({ url, headers: GET_HEADERS, options });

/** Like `sendGet`, but frees the socket's chunks as soon as they are parsed. The agent must not reuse connections. */
const sendBulkGet = async (url: string, getOptions: GetOptions): Promise<IncomingMessage> => {
  let connection: Duplex | undefined;
  const options = { ...getOptions, onread: receiveCopies((chunk) => connection?.push(chunk) ?? false) };
  const onSocket = (socket: Duplex): void => {
    connection = socket;
  };
  const response = await sendHttp({ url, headers: GET_HEADERS, options, onSocket });
  // This listener runs after the HTTP parser, which copies the body.
  connection?.on('data', freeBuffer);
  return response;
};

/** Reads an error response as JSON. Returns undefined if it is not JSON or is too large to be a problem document. */
const readProblem = async (response: IncomingMessage): Promise<unknown> => {
  let text = '';
  for await (const chunk of response.setEncoding('utf8')) {
    text += String(chunk);
    if (text.length > MAX_PROBLEM_CHARS) break;
  }
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
};

const toRemoteError = (url: string, response: JsonResponse): AppError => {
  const problem = ProblemSchema.safeParse(response.json);
  if (!problem.success || !isErrorCode(problem.data.code))
    return new AppError('DAEMON_UNREACHABLE', {
      message: `${url} responded with status ${response.status} and may not be a Quorate replica listener`,
      data: { status: response.status, sent: true },
    });
  const { code, detail, hint, data } = problem.data;
  return new AppError(code, { message: detail, hint, data: { ...data, refusedBy: url } });
};
