/**
 * An HTTP proxy between client processes and replicas. It records every tRPC mutation, and lets a drill hold a chosen
 * request or response. A drill can therefore inject a fault at a known point of a call, and verify what happened next.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { RELEASE_KEYS_HEADER } from '@quorate/core/api/idempotency-keys';
import { type HttpResponse, parseJsonBody } from './http';
import type { Replica } from './replica';
import { waitFor } from './wait-for';

/** One mutation that a client sent to a replica. */
export type Exchange = {
  readonly client: string;
  readonly replica: Replica;
  readonly procedure: string;
  readonly idempotencyKey: string | null;
  readonly input: unknown;
  /** The replica's response, whether or not the client received it. Null while there is none. */
  response: HttpResponse | null;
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
    },
  };
};

/**
 * Forwards one request. The request continues if its client disconnects, as it would behind a slow network, so replicas
 * also receive late copies of requests that the client has retried elsewhere.
 */
const forward = async (state: ProxyState, request: IncomingMessage, reply: ServerResponse): Promise<void> => {
  const [, client = '', replicaName, ...segments] = (request.url ?? '').split('/');
  const replica = state.replicas.find(({ name }) => name === replicaName);
  if (replica === undefined) throw new Error(`${request.url} names no replica`);
  if (state.onlyReplica !== null && replica !== state.onlyReplica) throw new Error(`${replica.name} is blocked`);
  const isMutation = request.method === 'POST';
  const idempotencyKey = request.headers['idempotency-key']?.toString() ?? null;
  const input = isMutation ? await json(request) : undefined;
  const procedure = segments.at(-1) ?? '';
  const exchange: Exchange = { client, replica, procedure, idempotencyKey, input, response: null, output: null };
  if (isMutation) state.exchanges.push(exchange);
  const pass = async (stage: Stage): Promise<void> => {
    const trap = [...state.traps].find((item) => isMutation && item.stage === stage && item.matches(exchange));
    if (trap !== undefined) {
      state.traps.delete(trap);
      await new Promise<void>((release) => {
        const dropResponse = (): void => {
          reply.destroy();
          release();
        };
        trap.held = { exchange, release, dropResponse };
      });
    }
    await state.partitions.get(client);
  };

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
