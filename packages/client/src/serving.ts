/**
 * Who serves now: the one piece of mutable state of the client. Moves when the serving replica is silent, refuses, or is dead, and never without having
 * asked: all endpoints are asked at once, the suspect among them, and the first that is ready is taken. So a slow moment of everybody moves nobody.
 */
import {
  type EndpointList,
  type KnownReplica,
  learnReplicas,
  noteAnswer,
  noteFailure,
  otherEndpoints,
  servingEndpoint,
} from './endpoints';
import type { ClientPorts } from './ports';
import type { Prober } from './prober';

/** How long an endpoint is given to say that it is ready, unless it has been slow recently. */
const SEARCH_MS = 1_000;
/** How long a ready one is waited for once a live one is known: with the leader dead nobody is ready for about a second, and reads need not wait for that. */
const READY_GRACE_MS = 300;

/** Why a replica is suspected that has neither answered nor refused. Any answer from it clears that suspicion. */
export const SILENT = 'silent';

/** Why a replica was left that did nothing wrong: a person asked for another. */
export const ASKED_FOR = 'asked for';

export type ServingState = {
  readonly url: string;
  /** Of the replica; null while it has not said it. */
  readonly name: string | null;
  /** `unreachable`: nobody answered the last time all were asked; the same endpoint is asked on. */
  readonly phase: 'serving' | 'unreachable';
  /** Whom it took over from, when (wall clock), and why; null while nobody has been left. */
  readonly left: {
    readonly url: string;
    readonly name: string | null;
    readonly atMs: number;
    readonly reason: string;
  } | null;
  /** Every endpoint with what it last failed with; null for those that have not. */
  readonly endpoints: readonly {
    readonly url: string;
    readonly name: string | null;
    readonly failure: { readonly atMs: number; readonly reason: string } | null;
  }[];
};

export type Serving = {
  readonly state: () => ServingState;
  /** Calls the listener after each change; returns how to stop that. */
  readonly subscribe: (listener: () => void) => () => void;
  /** Whom to ask now. The signal aborts when that one is left: what is under way there is then asked elsewhere. */
  readonly current: () => { readonly url: string; readonly left: AbortSignal };
  /** It answered, be it with a refusal. */
  readonly heard: (url: string) => void;
  /** It is silent, broken or refuses: resolves with whether anybody serves, which may be the same one. One search at a time. */
  readonly suspect: (url: string, reason: string) => Promise<boolean>;
  /** Looks for another one that is ready to read and write; resolves with whether it was found and taken. */
  readonly seekReady: (reason: string) => Promise<boolean>;
  /** Whether this endpoint is ready to read and write. Changes nothing. */
  readonly isReady: (url: string) => Promise<boolean>;
  /** Moves to this endpoint if it is ready, because somebody asked for it; resolves with whether it serves. */
  readonly use: (url: string) => Promise<boolean>;
  readonly learn: (from: string, known: { readonly self: string; readonly replicas: readonly KnownReplica[] }) => void;
};

/** Begins with whoever serves in the list. */
export const createServing = (ports: ClientPorts, first: EndpointList, prober: Prober): Serving => {
  let list = first;
  let phase: ServingState['phase'] = 'serving';
  let left: ServingState['left'] = null;
  let leaving = new AbortController();
  let search: Promise<boolean> | null = null;
  let onHeard: (() => void) | null = null;
  let state = describe(list, phase, left);
  const listeners = new Set<() => void>();

  const change = (next: { list?: EndpointList; phase?: ServingState['phase'] }): void => {
    list = next.list ?? list;
    phase = next.phase ?? phase;
    state = describe(list, phase, left);
    for (const listener of listeners) listener();
  };

  const moveTo = (url: string, reason: string): void => {
    const before = servingEndpoint(list);
    left = { url: before.url, name: before.name, atMs: ports.now(), reason };
    const gone = leaving;
    leaving = new AbortController();
    change({ list: noteAnswer(list, url), phase: 'serving' });
    gone.abort();
  };

  const once = (find: () => Promise<boolean>): Promise<boolean> => {
    search ??= prober.during(find).finally(() => {
      search = null;
    });
    return search;
  };

  const find = async (url: string, reason: string): Promise<boolean> => {
    const cleared = new Promise<string>((resolve) => {
      onHeard = () => resolve(url);
      void prober.ask(url, '/healthz').then((isAlive) => isAlive && resolve(url));
    });
    const searching = findServing({ ports, prober }, list);
    const found = await (reason === SILENT ? Promise.race([cleared, searching]) : searching);
    if (list.servingUrl !== url) return true;
    if (found === null) change({ phase: 'unreachable' });
    else if (found === url) change({ list: noteAnswer(list, url), phase: 'serving' });
    else moveTo(found, reason);
    return found !== null;
  };

  const isReady = async (url: string): Promise<boolean> =>
    (await prober.during(() => findReady(prober, [url]))) !== null;

  return Object.freeze({
    state: () => state,
    subscribe: (listener: () => void) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    current: () => ({ url: list.servingUrl, left: leaving.signal }),
    heard: (url: string) => {
      if (url === list.servingUrl) onHeard?.();
      if (url !== list.servingUrl || (phase === 'serving' && servingEndpoint(list).failure === null)) return;
      change({ list: noteAnswer(list, url), phase: 'serving' });
    },
    suspect: (url: string, reason: string) => {
      if (url !== list.servingUrl) return Promise.resolve(true);
      if (search === null) change({ list: noteFailure(list, url, { atMs: ports.now(), reason }) });
      return once(() => find(url, reason));
    },
    seekReady: (reason: string) =>
      once(async () => {
        const found = await findReady(
          prober,
          otherEndpoints(list).map((endpoint) => endpoint.url),
        );
        if (found !== null) moveTo(found, reason);
        return found !== null;
      }),
    isReady,
    use: async (url: string) => {
      const isFound = await isReady(url);
      if (isFound && list.servingUrl !== url) moveTo(url, ASKED_FOR);
      return isFound;
    },
    learn: (from: string, known: Parameters<Serving['learn']>[1]) => {
      const next = learnReplicas(list, { from, ...known });
      if (JSON.stringify(next) !== JSON.stringify(list)) change({ list: next });
    },
  });
};

const describe = (list: EndpointList, phase: ServingState['phase'], left: ServingState['left']): ServingState => {
  const { url, name } = servingEndpoint(list);
  return {
    url,
    name,
    phase,
    left,
    endpoints: list.endpoints.map(({ url, name, failure }) => ({ url, name, failure })),
  };
};

/**
 * The first that is ready; else, a moment after the first sign of life, whoever gave it. Null when every endpoint has refused the
 * connection or has been silent for the whole time that a probe may take: a slow replica is better than none.
 */
const findServing = async (
  { ports, prober }: { readonly ports: ClientPorts; readonly prober: Prober },
  list: EndpointList,
): Promise<string | null> => {
  const urls = [...otherEndpoints(list).map((endpoint) => endpoint.url), list.servingUrl];
  const alive = firstWhere(urls, (url) => prober.ask(url, '/healthz'));
  if (urls.length === 1) return alive;
  const stop = new AbortController();
  const ready = firstWhere(urls, (url) => prober.ask(url, '/readyz'));
  const isSoonReady = Promise.race([
    ready,
    alive.then((found) => ports.sleep(found === null ? 0 : READY_GRACE_MS, stop.signal)).then(() => null),
  ]);
  const found = (await isSoonReady) ?? (await alive);
  stop.abort();
  return found;
};

const findReady = async (prober: Prober, urls: readonly string[]): Promise<string | null> => {
  const stop = new AbortController();
  const found = await firstWhere(urls, (url) =>
    prober.askBriefly(url, '/readyz', { leastMs: SEARCH_MS, signal: stop.signal }),
  );
  stop.abort();
  return found;
};

const firstWhere = (urls: readonly string[], holds: (url: string) => Promise<boolean>): Promise<string | null> =>
  Promise.any(
    urls.map(async (url) => ((await holds(url)) ? url : Promise.reject(new Error(`${url} failed its probe`)))),
  ).catch(() => null);
