/**
 * A proxy between client processes and replicas, for HTTP and for the API's WebSocket. It records every tRPC mutation,
 * and lets a drill hold a chosen request or response. A drill can therefore inject a fault at a known point of a call,
 * and verify what happened next.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Duplex } from 'node:stream';
import { json } from 'node:stream/consumers';
import { RELEASE_KEYS_HEADER } from '@quorate/core/api/idempotency-keys';
import { type ClientMessage, type ServerMessage, SOCKET_PATH } from '@quorate/core/api/socket';
import { WebSocket, WebSocketServer } from 'ws';
import { parseJsonBody } from './http';
import type { Replica } from './replica';
import { waitFor } from './wait-for';

/** One mutation that a client sent to a replica. */
export type Exchange = {
  readonly client: string;
  readonly replica: Replica;
  readonly procedure: string;
  readonly idempotencyKey: string | null;
  readonly input: unknown;
  readonly transport: 'http' | 'socket';
  /** The replica's response, whether or not the client received it. Null while there is none. */
  response: { readonly text: string } | null;
  /** The procedure's output. Null unless the call has succeeded. */
  output: unknown;
};

/** `request` is before the replica has received the request. `response` is after the replica has responded. */
type Stage = 'request' | 'response';

export type HeldExchange = {
  readonly exchange: Exchange;
  readonly release: () => void;
  /** Closes the client's connection. A held request still reaches the replica, but the response is lost. */
  readonly dropResponse: () => void;
};

export type FaultProxy = {
  /** Returns the URLs at which the named client reaches the replicas, starting with `preferred`. */
  readonly endpointsFor: (client: string, preferred: Replica) => readonly string[];
  readonly exchanges: readonly Exchange[];
  /** Holds the next matching exchange at a stage. Rejects if none arrives within 30 s. */
  readonly hold: (stage: Stage, matches: (exchange: Exchange) => boolean) => Promise<HeldExchange>;
  /** Delays all requests and responses of a client, including its health probes. Returns the function that heals it. */
  readonly partition: (client: string) => () => void;
  /** Resets the requests to every other replica, so that all clients use this one. Null lifts the restriction. */
  readonly restrictTo: (replica: Replica | null) => void;
  readonly close: () => void;
};

type Trap = { readonly stage: Stage; readonly matches: (exchange: Exchange) => boolean; held: HeldExchange | null };
type ProxyState = {
  readonly replicas: readonly Replica[];
  readonly exchanges: Exchange[];
  readonly traps: Set<Trap>;
  /** The partitioned clients. Each promise resolves when the partition heals. */
  readonly partitions: Map<string, Promise<void>>;
  onlyReplica: Replica | null;
};

/** This is longer than the client library's own timeout, so the proxy never ends a request first. */
const TIMEOUT_MS = 90_000;
const FORWARDED_HEADERS = ['idempotency-key', RELEASE_KEYS_HEADER];

/** Starts the proxy on a free loopback port. The path prefix of a request names its client and its replica. */
export const startFaultProxy = async (replicas: readonly Replica[]): Promise<FaultProxy> => {
  const state: ProxyState = { replicas, exchanges: [], traps: new Set(), partitions: new Map(), onlyReplica: null };
  const server = createServer({ keepAliveTimeout: TIMEOUT_MS }, (request, reply) => {
    forward(state, request, reply).catch(() => reply.destroy());
  });
  const upgraded = new Set<Duplex>();
  server.on('upgrade', (request, connection) => {
    upgraded.add(connection.on('error', () => undefined).once('close', () => upgraded.delete(connection)));
    upgrade(state, request, connection).catch(() => connection.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  return {
    endpointsFor: (client, preferred) =>
      [...new Set([preferred, ...replicas])].map(({ name }) => `http://127.0.0.1:${port}/${client}/${name}`),
    exchanges: state.exchanges,
    hold: (stage, matches) => {
      const trap: Trap = { stage, matches, held: null };
      state.traps.add(trap);
      return waitFor(() => trap.held, { timeoutMs: 30_000, everyMs: 10, description: `a matching ${stage} to hold` });
    },
    partition: (client) => {
      let heal: () => void;
      state.partitions.set(
        client,
        new Promise((resolve) => {
          heal = resolve;
        }),
      );
      return () => heal();
    },
    restrictTo: (replica) => {
      state.onlyReplica = replica;
    },
    close: () => {
      server.close();
      server.closeAllConnections();
      for (const connection of upgraded) connection.destroy();
    },
  };
};

/** Returns the parts of a request's path. Throws if the replica is blocked. */
const route = (state: ProxyState, { url = '' }: IncomingMessage) => {
  const [, client = '', replicaName, ...segments] = url.split('/');
  const replica = state.replicas.find(({ name }) => name === replicaName);
  if (replica === undefined) throw new Error(`${url} names no replica`);
  if (state.onlyReplica !== null && replica !== state.onlyReplica) throw new Error(`${replica.name} is blocked`);
  return { client, replica, segments };
};

type Call = Omit<Exchange, 'response' | 'output'> & { readonly isMutation: boolean; readonly disconnect: () => void };

/** Records a call. `pass` resolves when the call may pass a stage. */
const track = (state: ProxyState, { isMutation, disconnect, ...call }: Call) => {
  const exchange: Exchange = { ...call, response: null, output: null };
  if (isMutation) state.exchanges.push(exchange);
  const pass = async (stage: Stage): Promise<void> => {
    const trap = [...state.traps].find((item) => isMutation && item.stage === stage && item.matches(exchange));
    if (trap !== undefined) {
      state.traps.delete(trap);
      await new Promise<void>((release) => {
        const dropResponse = (): void => {
          disconnect();
          release();
        };
        trap.held = { exchange, release, dropResponse };
      });
    }
    await state.partitions.get(call.client);
  };
  return { exchange, pass };
};

/**
 * Forwards one request. The request continues if its client disconnects, as it would behind a slow network, so replicas
 * also receive late copies of requests that the client has retried elsewhere.
 */
const forward = async (state: ProxyState, request: IncomingMessage, reply: ServerResponse): Promise<void> => {
  const { client, replica, segments } = route(state, request);
  const isMutation = request.method === 'POST';
  const input = isMutation ? await json(request) : undefined;
  const { exchange, pass } = track(state, {
    client,
    replica,
    input,
    isMutation,
    procedure: segments.at(-1) ?? '',
    idempotencyKey: request.headers['idempotency-key']?.toString() ?? null,
    transport: 'http',
    disconnect: () => void reply.destroy(),
  });
  await pass('request');
  const response = await replica.call({
    method: isMutation ? 'POST' : 'GET',
    path: `/${segments.join('/')}`,
    token: request.headers.authorization?.replace('Bearer ', '') ?? '',
    headers: Object.fromEntries(
      FORWARDED_HEADERS.filter((name) => name in request.headers).map((name) => [name, String(request.headers[name])]),
    ),
    body: input,
    timeoutMs: TIMEOUT_MS,
  });
  exchange.response = response;
  exchange.output = (parseJsonBody(response) as { result?: { data?: unknown } } | null)?.result?.data ?? null;
  await pass('response');
  const retryAfter = response.headers['retry-after'];
  reply.writeHead(response.status, {
    'content-type': 'application/json',
    ...(retryAfter === undefined ? {} : { 'retry-after': retryAfter }),
  });
  reply.end(response.text);
};

const upgrade = async (state: ProxyState, request: IncomingMessage, connection: Duplex): Promise<void> => {
  const { client, replica } = route(state, request);
  await state.partitions.get(client);
  const upstream = new WebSocket(replica.publicUrl + SOCKET_PATH, { agent: replica.webSocketAgent });
  upstream.on('error', () => undefined).once('close', () => connection.destroy());
  await once(upstream, 'open');
  new WebSocketServer({ noServer: true }).handleUpgrade(request, connection, Buffer.alloc(0), (socket) =>
    relay(state, request, { socket, upstream }),
  );
};

/** Relays the calls on one WebSocket. As in `forward`, a call continues if its client stops it or disconnects. */
const relay = (
  state: ProxyState,
  request: IncomingMessage,
  sockets: Record<'socket' | 'upstream', WebSocket>,
): void => {
  const { socket, upstream } = sockets;
  /** A held call is overtaken by later calls, so each call gets a new ID when it is forwarded. */
  const receivers: ((message: ServerMessage) => void)[] = [];
  const disconnect = (): void => socket.terminate();
  const forwardCall = async (text: string): Promise<void> => {
    const { client, replica } = route(state, request);
    const [line = '', inputText] = text.split('\n');
    const call = JSON.parse(line) as ClientMessage;
    if (call.type !== 'query' && call.type !== 'mutation') return;
    const { exchange, pass } = track(state, {
      client,
      replica,
      disconnect,
      input: inputText ? JSON.parse(inputText) : undefined,
      isMutation: call.type === 'mutation',
      procedure: call.path,
      idempotencyKey: call.key ?? null,
      transport: 'socket',
    });
    await pass('request');
    const response = await new Promise<ServerMessage>((resolve) =>
      upstream.send(`${JSON.stringify({ ...call, id: receivers.push(resolve) })}\n${inputText}`),
    );
    exchange.response = { text: JSON.stringify({ ...response, id: call.id }) };
    exchange.output = response.type === 'result' ? (response.data ?? null) : null;
    await pass('response');
    socket.send(exchange.response.text);
  };
  const forwardPulse = async (text: string): Promise<void> => {
    await state.partitions.get(route(state, request).client);
    socket.send(text);
  };
  socket.on('error', disconnect).on('message', (bytes) => void forwardCall(String(bytes)).catch(disconnect));
  upstream.on('message', (bytes) => {
    const message = JSON.parse(String(bytes)) as ServerMessage;
    if (message.type === 'pulse') forwardPulse(String(bytes)).catch(disconnect);
    else if ('id' in message) receivers[message.id - 1]?.(message);
  });
};
