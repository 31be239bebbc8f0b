/**
 * Sends the client's health probes (`/healthz` and `/readyz`), and records how quickly each endpoint responds.
 *
 * At most one probe per URL is in flight, and it is not canceled when a caller stops waiting. Canceling a request
 * closes its connection, so a replica that is already slow would get a new connection and TLS handshake for every
 * probe.
 */
import type { ClientPorts } from './ports';

/** An endpoint that does not respond to a probe within this time counts as unreachable, not as slow. */
const PROBE_LIMIT_MS = 8_000;
/** An endpoint is given this multiple of its slowest recent response before it is suspected. */
const TIMEOUT_MULTIPLIER = 4;
const LATENCY_WINDOW_MS = 60_000;

export type Prober = {
  /**
   * Resolves to true if the route responds with a success status within `PROBE_LIMIT_MS`. Never rejects. Must be called
   * within `withProbes`.
   */
  readonly probe: (url: string, route: '/healthz' | '/readyz') => Promise<boolean>;
  /** Like `probe`, but resolves to false after `minTimeoutMs`, or later if this endpoint has been slow recently. */
  readonly probeWithTimeout: (
    url: string,
    route: '/healthz' | '/readyz',
    wait: { readonly minTimeoutMs: number; readonly signal?: AbortSignal },
  ) => Promise<boolean>;
  /**
   * Runs work that sends probes. Open probes are canceled when no such work is left, so that they do not keep the
   * process alive.
   */
  readonly withProbes: <T>(work: () => Promise<T>) => Promise<T>;
};

/** Creates the prober that the replica selector and the watchdog share. */
export const createProber = (ports: ClientPorts): Prober => {
  const inFlight = new Map<string, { readonly result: Promise<boolean>; readonly cancel: AbortController }>();
  const slowest = new Map<string, { readonly tookMs: number; readonly atMs: number }>();
  let users = 0;

  const slowestMs = (url: string): number => {
    const latency = slowest.get(url);
    return latency !== undefined && ports.now() - latency.atMs < LATENCY_WINDOW_MS ? latency.tookMs : 0;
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

  const probe: Prober['probe'] = (url, route) => {
    const running = inFlight.get(url + route);
    if (running !== undefined && !running.cancel.signal.aborted) return running.result;
    const cancel = new AbortController();
    const response = send(url, route, cancel.signal).catch(() => false);
    const result = Promise.race([response, ports.sleep(PROBE_LIMIT_MS, cancel.signal).then(() => false)]).finally(() =>
      cancel.abort(),
    );
    inFlight.set(url + route, { result, cancel });
    return result;
  };

  return Object.freeze<Prober>({
    probe,
    probeWithTimeout: async (url, route, { minTimeoutMs, signal }) => {
      const finished = new AbortController();
      const finish = (): void => finished.abort();
      signal?.addEventListener('abort', finish, { once: true });
      const timeoutMs = Math.max(minTimeoutMs, TIMEOUT_MULTIPLIER * slowestMs(url));
      try {
        return await Promise.race([probe(url, route), ports.sleep(timeoutMs, finished.signal).then(() => false)]);
      } finally {
        signal?.removeEventListener('abort', finish);
        finish();
      }
    },
    withProbes: async (work) => {
      users += 1;
      try {
        return await work();
      } finally {
        users -= 1;
        if (users === 0) for (const { cancel } of inFlight.values()) cancel.abort();
      }
    },
  });
};
