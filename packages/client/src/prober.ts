/**
 * Sends the client's health probes (`/healthz` and `/readyz`) and remembers how quickly each endpoint answers them.
 *
 * At most one probe per URL is in flight, and it is not cancelled when a caller stops waiting. Cancelling a request closes its
 * connection, so a replica that is already slow would get a new connection and TLS handshake for every probe.
 */
import type { ClientPorts } from './ports';

/** An endpoint that does not answer a probe within this time is not slow but unreachable. */
const PROBE_LIMIT_MS = 8_000;
/** An endpoint is given this multiple of its slowest recent response before it is suspected. */
const PATIENCE_PER_RESPONSE = 4;
const SLOWEST_KEPT_MS = 60_000;

export type Prober = {
  /** Resolves to whether the route answered with a success status within PROBE_LIMIT_MS. Never rejects. Call it within `during`. */
  readonly ask: (url: string, route: '/healthz' | '/readyz') => Promise<boolean>;
  /** The same, but resolves to false after `leastMs`, or later if this endpoint has been slow recently. */
  readonly askBriefly: (
    url: string,
    route: '/healthz' | '/readyz',
    wait: { readonly leastMs: number; readonly signal?: AbortSignal },
  ) => Promise<boolean>;
  /** Runs work that sends probes. Open probes are cancelled when no such work is left, so that they keep no program alive. */
  readonly during: <T>(work: () => Promise<T>) => Promise<T>;
};

export const createProber = (ports: ClientPorts): Prober => {
  const open = new Map<string, { readonly result: Promise<boolean>; readonly cancel: AbortController }>();
  const slowest = new Map<string, { readonly tookMs: number; readonly atMs: number }>();
  let users = 0;

  const slowestMs = (url: string): number => {
    const known = slowest.get(url);
    return known !== undefined && ports.now() - known.atMs < SLOWEST_KEPT_MS ? known.tookMs : 0;
  };

  const send = async (url: string, route: string, signal: AbortSignal): Promise<boolean> => {
    const sentAtMs = ports.now();
    const response = await ports.fetch(url + route, {
      cache: 'no-store',
      credentials: 'omit',
      redirect: 'error',
      signal,
    });
    // The connection is reused only after the body has been read.
    await response.text();
    const tookMs = ports.now() - sentAtMs;
    // `/readyz` also waits for etcd, for example during an election, so it does not measure the replica.
    if (route === '/healthz' && tookMs >= slowestMs(url)) slowest.set(url, { tookMs, atMs: ports.now() });
    return response.ok;
  };

  const ask: Prober['ask'] = (url, route) => {
    const running = open.get(url + route);
    if (running !== undefined && !running.cancel.signal.aborted) return running.result;
    const cancel = new AbortController();
    const answer = send(url, route, cancel.signal).catch(() => false);
    const result = Promise.race([answer, ports.sleep(PROBE_LIMIT_MS, cancel.signal).then(() => false)]).finally(() =>
      cancel.abort(),
    );
    open.set(url + route, { result, cancel });
    return result;
  };

  return Object.freeze<Prober>({
    ask,
    askBriefly: async (url, route, { leastMs, signal }) => {
      const over = new AbortController();
      const end = (): void => over.abort();
      signal?.addEventListener('abort', end, { once: true });
      const patienceMs = Math.max(leastMs, PATIENCE_PER_RESPONSE * slowestMs(url));
      try {
        return await Promise.race([ask(url, route), ports.sleep(patienceMs, over.signal).then(() => false)]);
      } finally {
        signal?.removeEventListener('abort', end);
        end();
      }
    },
    during: async (work) => {
      users += 1;
      try {
        return await work();
      } finally {
        users -= 1;
        if (users === 0) for (const { cancel } of open.values()) cancel.abort();
      }
    },
  });
};
