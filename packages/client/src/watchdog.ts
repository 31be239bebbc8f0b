/**
 * Notices that the serving replica is silent while somebody waits for it: a stopped process, a cut cable, a host without power say nothing, and TCP
 * takes minutes to find out. While a call or a stream is open and nothing has been heard for PROBE_EVERY_MS, `/healthz` is asked, which costs the
 * daemon no etcd call. With the search that follows, a silent replica is left within PROBE_EVERY_MS + PROBE_MS + one round trip: 1.4 s.
 *
 * A slow replica is not a dead one. It gets more time than PROBE_MS once it has answered slowly (`prober.ts`), any answer counts as
 * a sign of life, and it is left only for a replica that answers while it does not.
 */
import type { ClientPorts } from './ports';
import type { Prober } from './prober';
import { type Serving, SILENT } from './serving';

export const PROBE_EVERY_MS = 750;
export const PROBE_MS = 600;

/** Something that waits for an endpoint. */
export type Watch = { /** Bytes have come. */ readonly heard: () => void; readonly stop: () => void };
export type Watchdog = { /** Begins to wait for this endpoint. */ readonly watch: (url: string) => Watch };

export const createWatchdog = (
  ports: ClientPorts,
  serving: Pick<Serving, 'current' | 'suspect'>,
  prober: Prober,
): Watchdog => {
  const waiting = new Map<string, { count: number; heardAtMs: number }>();
  let idle = new AbortController();
  let isRunning = false;

  /** Milliseconds until the serving endpoint has been quiet for too long; null while nobody waits for it. */
  const quietIn = (url: string): number | null => {
    const entry = waiting.get(url);
    return entry === undefined ? null : entry.heardAtMs + PROBE_EVERY_MS - ports.now();
  };

  const probe = async (url: string, signal: AbortSignal): Promise<void> => {
    const isAlive = await prober.askBriefly(url, '/healthz', { leastMs: PROBE_MS, signal });
    // A call may have been answered while the probe was waiting.
    const isStillQuiet = (quietIn(url) ?? PROBE_EVERY_MS) <= 0;
    if (!isAlive && !signal.aborted && isStillQuiet) await serving.suspect(url, SILENT);
    // Even if nobody answered, the next probe comes after the same pause.
    heard(url);
  };

  const run = async (): Promise<void> => {
    while (waiting.size > 0) {
      const { signal } = idle;
      const { url } = serving.current();
      const restMs = quietIn(url) ?? PROBE_EVERY_MS;
      if (restMs > 0) await ports.sleep(restMs, signal);
      else await probe(url, signal);
    }
    isRunning = false;
  };

  const heard = (url: string): void => {
    const entry = waiting.get(url);
    if (entry !== undefined) entry.heardAtMs = ports.now();
  };

  return Object.freeze({
    watch: (url: string) => {
      if (waiting.size === 0) idle = new AbortController();
      const entry = waiting.get(url) ?? { count: 0, heardAtMs: ports.now() };
      entry.count += 1;
      waiting.set(url, entry);
      if (!isRunning) {
        isRunning = true;
        // `run` never rejects: `sleep`, the probes and `suspect` do not.
        void prober.during(run);
      }
      let isOver = false;
      return {
        heard: () => {
          entry.heardAtMs = ports.now();
        },
        stop: () => {
          if (isOver) return;
          isOver = true;
          entry.count -= 1;
          if (entry.count === 0) waiting.delete(url);
          if (waiting.size === 0) idle.abort();
        },
      };
    },
  });
};
