/**
 * Sends an HTTP request again if its connection has died silently, for example because a firewall lost its state.
 *
 * Silence proves nothing, because a request can take minutes. The client therefore asks the replica which of its
 * waiting requests are still running. Any other request has not arrived, or its response was lost. The first copy stays
 * open, and the first response counts, so a wrong verdict never fails a request.
 */
import { tryParseJson } from '@quorate/core/text/json';
import type { RequestTarget } from './exchange';
import type { ClientPorts, FetchInit, FetchResponse } from './ports';

/** A request that waits for its response's headers. `id` is the request ID of its latest copy. */
type Waiting = { id: string; quietTicks: number; misses: number; readonly resend: () => void };
type Monitor = { readonly add: (request: Waiting) => void; readonly remove: (request: Waiting) => void };

const TICK_MS = 750;
const QUIET_TICKS = 3;
/**
 * A check can take a dead connection from the pool, and canceling the check closes that connection. But each new
 * connection burdens a slow replica, so only as many checks are canceled early as a browser's pool has connections.
 */
const CHECK_TIMEOUT_TICKS = { pooled: 2, fresh: 24 } as const;
const POOL_SIZE = 6;
const UNSUPPORTED_MS = 600_000;
/** One miss can be a request or a response that is still on its way. */
const MISSES = 2;
/** Behind a TCP load balancer, the checks can reach another replica than the request did. */
const MAX_COPIES = 3;
/** This keeps the URL of a check below 6,000 characters. */
const MAX_IDS_PER_CHECK = 180;

/** Returns a function that creates the `fetch` for one attempt. Use it only for requests that are safe to repeat. */
export const createResendingFetch = (ports: ClientPorts): ((target: RequestTarget) => ClientPorts['fetch']) => {
  const monitors = new Map<string, Monitor>();
  const prefix = globalThis.crypto.getRandomValues(new Uint32Array(2)).join('').padStart(8, '0');
  let count = 0;
  const nextId = (): string => `${prefix}-${++count}`;
  return ({ url, signal, onResend }) =>
    (address: string, init: FetchInit) =>
      new Promise<FetchResponse>((resolve, reject) => {
        const monitor = monitors.get(url) ?? createMonitor(ports, url);
        monitors.set(url, monitor);
        const copies: AbortController[] = [];
        const send = (): void => {
          const copy = new AbortController();
          copies.push(copy);
          const headers = { ...init.headers, 'x-request-id': request.id };
          void ports
            .fetch(address, { ...init, headers, signal: AbortSignal.any([signal, copy.signal]) })
            .then(resolve, reject)
            .then(() => {
              monitor.remove(request);
              for (const other of copies.splice(0)) if (other !== copy) other.abort();
            });
        };
        const resend = (): void => {
          Object.assign(request, { id: nextId(), quietTicks: 0, misses: 0 });
          onResend?.();
          send();
          if (copies.length === MAX_COPIES) monitor.remove(request);
        };
        const request: Waiting = { id: nextId(), quietTicks: 0, misses: 0, resend };
        send();
        monitor.add(request);
      });
};

/** Checks the waiting requests of one endpoint. Its timer runs only while a request is waiting. */
const createMonitor = (ports: ClientPorts, url: string): Monitor => {
  const waiting = new Set<Waiting>();
  let timer: ReturnType<typeof setInterval> | undefined;
  /** How many idle connections the pool may have. */
  let pooled = 0;
  let unsupportedUntilMs = Number.NEGATIVE_INFINITY;
  let check: { readonly cancel: AbortController; ticks: number } | null = null;

  const runCheck = async (requests: readonly Waiting[], cancel: AbortController): Promise<void> => {
    const ids = requests.map(({ id }) => id);
    const running = await fetchRunning(ports, `${url}/healthz?requests=${ids.join(',')}`, cancel.signal);
    if (check?.cancel !== cancel) return;
    if (check.ticks < CHECK_TIMEOUT_TICKS.pooled) pooled = POOL_SIZE;
    check = null;
    if (running === 'unsupported') unsupportedUntilMs = ports.monotonic() + UNSUPPORTED_MS;
    if (typeof running === 'string') return;
    for (const request of requests.filter((candidate) => waiting.has(candidate))) {
      if (running.includes(request.id)) Object.assign(request, { quietTicks: 0, misses: 0 });
      else if (++request.misses === MISSES) request.resend();
    }
  };
  const tick = (): void => {
    for (const request of waiting) request.quietTicks += 1;
    if (ports.monotonic() < unsupportedUntilMs) return;
    if (check !== null) {
      if (++check.ticks < CHECK_TIMEOUT_TICKS[pooled > 0 ? 'pooled' : 'fresh']) return;
      pooled = Math.max(0, pooled - 1);
      check.cancel.abort();
    }
    const due = [...waiting].filter(({ quietTicks }) => quietTicks >= QUIET_TICKS).slice(0, MAX_IDS_PER_CHECK);
    check = due.length === 0 ? null : { cancel: new AbortController(), ticks: 0 };
    if (check !== null) void runCheck(due, check.cancel);
  };
  const remove = (request: Waiting): void => {
    pooled = POOL_SIZE;
    if (!waiting.delete(request) || waiting.size > 0) return;
    clearInterval(timer);
    check?.cancel.abort();
    check = null;
  };
  return {
    add: (request) => {
      if (waiting.size === 0) timer = setInterval(tick, TICK_MS);
      waiting.add(request);
    },
    remove,
  };
};

/** Older replicas, admin sockets and replicas behind an HTTP proxy do not list their requests. */
const fetchRunning = async (
  ports: ClientPorts,
  address: string,
  signal: AbortSignal,
): Promise<readonly unknown[] | 'unsupported' | 'no-response'> => {
  try {
    const response = await ports.fetch(address, { cache: 'no-store', credentials: 'omit', redirect: 'error', signal });
    const body = tryParseJson(await response.text()) as { readonly running?: unknown } | null | undefined;
    if (response.status >= 500) return 'no-response';
    return Array.isArray(body?.running) ? body.running : 'unsupported';
  } catch {
    return 'no-response';
  }
};
