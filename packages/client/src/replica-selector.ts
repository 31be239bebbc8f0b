/**
 * Selects the replica that serves the client's requests, and fails over when that replica is silent, unavailable or
 * dead.
 *
 * A failover always starts by probing all endpoints concurrently, including the suspected one, and selects the first
 * that is ready. A moment in which all replicas are slow therefore causes no failover.
 */
import {
  currentEndpoint,
  type EndpointList,
  type KnownReplica,
  mergeReplicas,
  otherEndpoints,
  recordFailure,
  recordResponse,
} from './endpoints';
import type { ClientPorts } from './ports';
import type { Prober } from './prober';

/** The timeout of a readiness probe, unless the endpoint has been slow recently. */
const READY_TIMEOUT_MS = 1_000;
/**
 * How long to wait for a ready replica once a live one is known. After the leader dies, no replica is ready for about a
 * second, and reads do not need to wait for that.
 */
const READY_GRACE_MS = 300;

/**
 * The failure reason for a replica that has sent no response at all. Any response from the replica clears the
 * suspicion.
 */
export const SILENT = 'silent';

/** The reason for a switch that a user requested. */
export const USER_REQUESTED = 'asked for';

export type ServingState = {
  readonly url: string;
  /** The replica's name, or null until a response has provided it. */
  readonly name: string | null;
  /**
   * `unreachable` means that no replica responded to the last round of probes. Requests still go to the same endpoint.
   */
  readonly phase: 'serving' | 'unreachable';
  /**
   * The previous replica, with the time (in Unix milliseconds) and the reason of the switch. Null before the first
   * switch.
   */
  readonly left: {
    readonly url: string;
    readonly name: string | null;
    readonly atMs: number;
    readonly reason: string;
  } | null;
  /** All endpoints, each with its last failure or null. */
  readonly endpoints: readonly {
    readonly url: string;
    readonly name: string | null;
    readonly failure: { readonly atMs: number; readonly reason: string } | null;
  }[];
};

export type ReplicaSelector = {
  readonly state: () => ServingState;
  /** Calls the listener after each change. Returns a function that unsubscribes. */
  readonly subscribe: (listener: () => void) => () => void;
  /**
   * Returns the current endpoint. `failoverSignal` aborts when the client switches away from it, so that pending
   * requests are resent to the new endpoint.
   */
  readonly current: () => { readonly url: string; readonly failoverSignal: AbortSignal };
  /** Records that an endpoint has responded, even if with an error. */
  readonly recordResponse: (url: string) => void;
  /**
   * Reports a failure of the endpoint and searches for a working replica, which may be the same one. Resolves to true
   * if one was found. Concurrent callers share one search.
   */
  readonly suspect: (url: string, reason: string) => Promise<boolean>;
  /** Switches to another replica that is ready for reads and writes. Resolves to true if one was found. */
  readonly seekReady: (reason: string) => Promise<boolean>;
  /** Resolves to true if this endpoint is ready for reads and writes. Does not switch to it. */
  readonly isReady: (url: string) => Promise<boolean>;
  /** Switches to this endpoint at a user's request, if it is ready, and resolves to true in that case. */
  readonly use: (url: string) => Promise<boolean>;
  /** Updates the endpoint list with the replicas that the endpoint `from` has reported. */
  readonly addReplicas: (
    from: string,
    known: { readonly self: string; readonly replicas: readonly KnownReplica[] },
  ) => void;
};

/** Creates the selector, starting with the list's current endpoint. */
export const createReplicaSelector = (ports: ClientPorts, initial: EndpointList, prober: Prober): ReplicaSelector => {
  let list = initial;
  let phase: ServingState['phase'] = 'serving';
  let previous: ServingState['left'] = null;
  let failover = new AbortController();
  let search: Promise<boolean> | null = null;
  let onResponse: (() => void) | null = null;
  let state = toState(list, phase, previous);
  const listeners = new Set<() => void>();

  const update = (next: { list?: EndpointList; phase?: ServingState['phase'] }): void => {
    list = next.list ?? list;
    phase = next.phase ?? phase;
    state = toState(list, phase, previous);
    for (const listener of listeners) listener();
  };

  const switchTo = (url: string, reason: string): void => {
    const before = currentEndpoint(list);
    previous = { url: before.url, name: before.name, atMs: ports.now(), reason };
    const previousFailover = failover;
    failover = new AbortController();
    update({ list: recordResponse(list, url), phase: 'serving' });
    previousFailover.abort();
  };

  const shareSearch = (find: () => Promise<boolean>): Promise<boolean> => {
    search ??= prober.withProbes(find).finally(() => {
      search = null;
    });
    return search;
  };

  const find = async (url: string, reason: string): Promise<boolean> => {
    const cleared = new Promise<string>((resolve) => {
      onResponse = () => resolve(url);
      void prober.probe(url, '/healthz').then((isAlive) => isAlive && resolve(url));
    });
    const searching = findBestEndpoint({ ports, prober }, list);
    const found = await (reason === SILENT ? Promise.race([cleared, searching]) : searching);
    if (list.currentUrl !== url) return true;
    if (found === null) update({ phase: 'unreachable' });
    else if (found === url) update({ list: recordResponse(list, url), phase: 'serving' });
    else switchTo(found, reason);
    return found !== null;
  };

  const isReady = async (url: string): Promise<boolean> =>
    (await prober.withProbes(() => findReady(prober, [url]))) !== null;

  return Object.freeze({
    state: () => state,
    subscribe: (listener: () => void) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    current: () => ({ url: list.currentUrl, failoverSignal: failover.signal }),
    recordResponse: (url: string) => {
      if (url === list.currentUrl) onResponse?.();
      if (url !== list.currentUrl || (phase === 'serving' && currentEndpoint(list).failure === null)) return;
      update({ list: recordResponse(list, url), phase: 'serving' });
    },
    suspect: (url: string, reason: string) => {
      if (url !== list.currentUrl) return Promise.resolve(true);
      if (search === null) update({ list: recordFailure(list, url, { atMs: ports.now(), reason }) });
      return shareSearch(() => find(url, reason));
    },
    seekReady: (reason: string) =>
      shareSearch(async () => {
        const found = await findReady(
          prober,
          otherEndpoints(list).map((endpoint) => endpoint.url),
        );
        if (found !== null) switchTo(found, reason);
        return found !== null;
      }),
    isReady,
    use: async (url: string) => {
      const isFound = await isReady(url);
      if (isFound && list.currentUrl !== url) switchTo(url, USER_REQUESTED);
      return isFound;
    },
    addReplicas: (from: string, known: Parameters<ReplicaSelector['addReplicas']>[1]) => {
      const next = mergeReplicas(list, { from, ...known });
      if (JSON.stringify(next) !== JSON.stringify(list)) update({ list: next });
    },
  });
};

const toState = (list: EndpointList, phase: ServingState['phase'], previous: ServingState['left']): ServingState => {
  const { url, name } = currentEndpoint(list);
  return {
    url,
    name,
    phase,
    left: previous,
    endpoints: list.endpoints.map(({ url, name, failure }) => ({ url, name, failure })),
  };
};

/**
 * Returns the first replica that is ready. If none is ready shortly after the first liveness response, returns the
 * replica that sent it, because a slow replica is better than none. Returns null if every endpoint refused the
 * connection or was silent for the entire probe timeout.
 */
const findBestEndpoint = async (
  { ports, prober }: { readonly ports: ClientPorts; readonly prober: Prober },
  list: EndpointList,
): Promise<string | null> => {
  const urls = [...otherEndpoints(list).map((endpoint) => endpoint.url), list.currentUrl];
  const alive = firstWhere(urls, (url) => prober.probe(url, '/healthz'));
  if (urls.length === 1) return alive;
  const stop = new AbortController();
  const ready = firstWhere(urls, (url) => prober.probe(url, '/readyz'));
  const readyInTime = Promise.race([
    ready,
    alive.then((found) => ports.sleep(found === null ? 0 : READY_GRACE_MS, stop.signal)).then(() => null),
  ]);
  const found = (await readyInTime) ?? (await alive);
  stop.abort();
  return found;
};

const findReady = async (prober: Prober, urls: readonly string[]): Promise<string | null> => {
  const stop = new AbortController();
  const found = await firstWhere(urls, (url) =>
    prober.probeWithTimeout(url, '/readyz', { minTimeoutMs: READY_TIMEOUT_MS, signal: stop.signal }),
  );
  stop.abort();
  return found;
};

const firstWhere = (urls: readonly string[], check: (url: string) => Promise<boolean>): Promise<string | null> =>
  Promise.any(
    urls.map(async (url) => ((await check(url)) ? url : Promise.reject(new Error(`${url} failed its probe`)))),
  ).catch(() => null);
