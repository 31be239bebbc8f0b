/** Sends random gets, puts, compare-and-sets and deletions to all replicas, and records their history. */
import { randomInt, randomUUID } from 'node:crypto';
import { toClientError } from '@quorate/client/client-error';
import { createNodeClient, openNodeSocket } from '@quorate/client/node-client';
import type { ClientPorts } from '@quorate/client/ports';
import { isMaybeAppliedError } from '@quorate/client/unknown-outcome';
import { GetKvOutputSchema, PutKvOutputSchema } from '@quorate/core/api/kv';
import { ProblemSchema } from '@quorate/core/errors/problem';
import type { AppRouter } from '@quorate/daemon/router';
import type { Cluster } from '../harness/cluster';
import { type HttpRequest, type HttpResponse, parseJsonBody } from '../harness/http';

/** `ifVersion` 0 requires that the key does not exist. */
export type KvRequest =
  | { readonly kind: 'get' }
  | { readonly kind: 'put'; readonly value: string; readonly ifVersion?: number | undefined }
  | { readonly kind: 'delete'; readonly ifVersion?: number | undefined };

/** A missing key has the value null and the version 0. `rejected` has the version that the request found. */
export type KvResult =
  | { readonly kind: 'read'; readonly value: string | null; readonly version: number }
  | { readonly kind: 'written'; readonly version: number }
  | { readonly kind: 'deleted' }
  | { readonly kind: 'rejected'; readonly version: number }
  /** The request may take effect at any time after its start, even after `endMs`, or never. */
  | { readonly kind: 'unknown' };

/** One call. The times come from one monotonic clock. */
export type KvOperation = {
  readonly key: string;
  readonly request: KvRequest;
  readonly result: KvResult;
  readonly startMs: number;
  readonly endMs: number;
};

type KvApi = ReturnType<typeof createNodeClient<AppRouter>>['api']['kv'];

const CALLERS = 6;
/** The number of calls that a client makes at the same time, so that they share a commit. */
const CALLS_PER_BURST = 3;
const KEYS = 4;
const CHECK_OUTCOME = { forMs: 120_000, onStart: () => undefined };
/** A request to a frozen replica is abandoned after this time, but the replica can still process it later. */
const TIMEOUT_MS = 1_000;
/** After this many unknown outcomes on a key, every write is retried, which bounds the checker's time. */
const MAX_UNKNOWN_PER_KEY = 2;

/**
 * Starts the callers. Most callers retry a write on the next replica, with the same idempotency key, until they know
 * its outcome. Every third caller sends its writes once and without a key. Failed reads are not recorded.
 * In addition, one instance of the client library for each replica sends calls on its WebSocket and releases its keys.
 */
export const startKvOperations = (cluster: Pick<Cluster, 'replicas' | 'replica' | 'adminToken'>) => {
  const token = cluster.adminToken();
  const history: KvOperation[] = [];
  const unknownCounts = new Map<string, number>();
  const seenVersions = new Map<string, number>();
  let keySet = 0;
  let libraryPuts = 0;
  const stopping = new AbortController();

  const send = async (key: string, request: KvRequest, idempotencyKey: string | null): Promise<KvResult> => {
    const headers: Record<string, string> = idempotencyKey === null ? {} : { 'idempotency-key': idempotencyKey };
    const call = { ...toHttpRequest(key, request), token, headers, timeoutMs: TIMEOUT_MS };
    for (let index = randomInt(cluster.replicas.length); ; index += 1) {
      const replica = cluster.replica(index % cluster.replicas.length);
      const result = toResult(request, await replica.call(call).catch(() => null));
      if (result.kind !== 'unknown' || idempotencyKey === null || stopping.signal.aborted) return result;
    }
  };

  /** Runs one random operation. `execute` resolves to null if the operation certainly had no effect. */
  const record = async (execute: (key: string, request: KvRequest) => Promise<KvResult | null>): Promise<void> => {
    const key = `history/${keySet}/${randomInt(KEYS)}`;
    const request = chooseRequest(randomUUID(), seenVersions.get(key) ?? 0);
    const startMs = performance.now();
    const result = await execute(key, request);
    const endMs = performance.now();
    if (result === null || (result.kind === 'unknown' && request.kind === 'get')) return;
    if (result.kind === 'unknown') unknownCounts.set(key, (unknownCounts.get(key) ?? 0) + 1);
    else seenVersions.set(key, result.kind === 'deleted' ? 0 : result.version);
    history.push({ key, request, result, startMs, endMs });
  };

  const runCaller = async (caller: number): Promise<void> => {
    while (!stopping.signal.aborted)
      await record((key, request) => {
        const mayGiveUp = caller % 3 === 0 && (unknownCounts.get(key) ?? 0) < MAX_UNKNOWN_PER_KEY;
        return send(key, request, request.kind === 'get' || mayGiveUp ? null : randomUUID());
      });
  };
  const runClient = async (firstUrl: string): Promise<void> => {
    const endpoints = [...new Set([firstUrl, ...cluster.replicas.map(({ publicUrl }) => publicUrl)])];
    const { signal } = stopping;
    // A client never fails back, so each set of keys gets a new client.
    while (!signal.aborted) {
      const { kv } = createNodeClient<AppRouter>({ endpoints, credentials: token, ports: createPorts(cluster) }).api;
      const callOnce = () =>
        record(async (key, request) => {
          const result = await callLibrary(kv, { key, request }, signal);
          if (result?.kind === 'written') libraryPuts += 1;
          return result;
        });
      const ownKeySet = keySet;
      while (keySet === ownKeySet && !signal.aborted)
        await Promise.all(Array.from({ length: CALLS_PER_BURST }, callOnce));
    }
  };
  const callers = Promise.all([
    ...Array.from({ length: CALLERS }, (_, caller) => runCaller(caller)),
    ...cluster.replicas.map(({ publicUrl }) => runClient(publicUrl)),
  ]);
  // `stop` reports the error.
  callers.catch(() => undefined);

  return {
    /** Counts the acknowledged puts that started after a time on the clock of `performance.now`. */
    countPutsSince: (sinceMs: number): number =>
      history.filter(({ result, startMs }) => result.kind === 'written' && startMs > sinceMs).length,
    /** Counts the puts that the client library has had acknowledged. */
    countLibraryPuts: (): number => libraryPuts,
    /** Switches to new keys, on which further outcomes may stay unknown. */
    useNewKeys: (): void => {
      keySet += 1;
    },
    stop: async (): Promise<readonly KvOperation[]> => {
      stopping.abort();
      await callers;
      return history;
    },
  };
};

/** Connects the library to replicas that run in network namespaces, where the test cannot reach their URLs. */
const createPorts = ({ replicas }: Pick<Cluster, 'replicas'>): Partial<ClientPorts> => {
  const findReplica = (url: string) => replicas.find(({ publicUrl }) => new URL(publicUrl).host === new URL(url).host);
  return {
    openSocket: (url) => openNodeSocket(url, findReplica(url)?.webSocketAgent),
    fetch: async (url, { headers, body }) => {
      const { pathname, search } = new URL(url);
      const call = { path: pathname + search, headers, body: body && JSON.parse(body) };
      const response = await findReplica(url)?.call({ ...call, method: body ? 'POST' : 'GET' });
      return new Response(response?.text, { status: response?.status ?? 502 });
    },
  };
};

const chooseRequest = (value: string, ifVersion: number): KvRequest => {
  const draw = randomInt(10);
  if (draw < 3) return { kind: 'get' };
  if (draw < 5) return { kind: 'put', value };
  if (draw < 8) return { kind: 'put', value, ifVersion };
  return draw === 8 ? { kind: 'delete' } : { kind: 'delete', ifVersion };
};

/** Resolves to null for a failure that the library reports as not applied, so that the checker tests that claim. */
const callLibrary = async (
  kv: KvApi,
  { key, request }: Pick<KvOperation, 'key' | 'request'>,
  signal: AbortSignal,
): Promise<KvResult | null> => {
  const options = { signal, context: { checkOutcome: CHECK_OUTCOME } };
  try {
    if (request.kind === 'get') {
      const { value, version } = await kv.get.query({ key }, { signal });
      return { kind: 'read', value, version };
    }
    const { ifVersion } = request;
    if (request.kind === 'put') {
      const { version } = await kv.put.mutate({ key, value: request.value, ifVersion }, options);
      return { kind: 'written', version };
    }
    await kv.delete.mutate({ key, ifVersion }, options);
    return { kind: 'deleted' };
  } catch (thrown) {
    const error = toClientError(thrown);
    const result = toErrorResult(request.kind, error);
    return result.kind !== 'unknown' || signal.aborted || isMaybeAppliedError(error) ? result : null;
  }
};

const toHttpRequest = (key: string, request: KvRequest): HttpRequest => {
  const path = `/v1/kv/keys/${key}`;
  if (request.kind === 'get') return { path };
  const { ifVersion } = request;
  if (request.kind === 'put') return { method: 'PUT', path, body: { value: request.value, ifVersion } };
  return { method: 'DELETE', path: ifVersion === undefined ? path : `${path}?ifVersion=${ifVersion}` };
};

const toResult = ({ kind }: KvRequest, response: HttpResponse | null): KvResult => {
  if (response === null) return { kind: 'unknown' };
  const body = parseJsonBody(response);
  if (response.status === 200) {
    if (kind === 'delete') return { kind: 'deleted' };
    if (kind === 'put') return { kind: 'written', version: PutKvOutputSchema.parse(body).version };
    const { value, version } = GetKvOutputSchema.parse(body);
    return { kind: 'read', value, version };
  }
  return toErrorResult(kind, ProblemSchema.safeParse(body).data);
};

/** Every error that does not describe the key counts as an unknown outcome. */
const toErrorResult = (
  kind: KvRequest['kind'],
  problem: { readonly code: string; readonly data: Readonly<Record<string, unknown>> } | undefined,
): KvResult => {
  if (problem?.code === 'STALE_EDIT') return { kind: 'rejected', version: Number(problem.data['version']) };
  if (problem?.code !== 'NOT_FOUND' || problem.data['key'] === undefined) return { kind: 'unknown' };
  return kind === 'get' ? { kind: 'read', value: null, version: 0 } : { kind: 'rejected', version: 0 };
};
