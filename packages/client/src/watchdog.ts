/**
 * Detects that the current replica has gone silent while a call or a stream waits for it. A frozen process, a network
 * partition or a power failure sends no error, and TCP takes minutes to notice. After `PROBE_EVERY_MS` without data,
 * the watchdog probes `/healthz`, which does not involve etcd. Including the search that follows, the client fails over
 * within `PROBE_EVERY_MS` + `PROBE_TIMEOUT_MS` + one round trip, or about 1.4 s.
 *
 * A slow replica is not treated as dead. Its probe timeout grows once it has responded slowly (`prober.ts`), any
 * response counts as a sign of life, and the client switches only to a replica that responds while the slow one does
 * not.
 */
import type { ClientPorts } from './ports';
import type { Prober } from './prober';
import { type ReplicaSelector, SILENT } from './replica-selector';

export const PROBE_EVERY_MS = 750;
export const PROBE_TIMEOUT_MS = 600;

/**
 * The handle of one call or stream that waits for an endpoint. Call `recordResponse` when data arrives, and `stop` when
 * the wait is over.
 */
export type Watch = { readonly recordResponse: () => void; readonly stop: () => void };
/** `watch` starts monitoring an endpoint for one call or stream. */
export type Watchdog = { readonly watch: (url: string) => Watch };

/** Creates the watchdog. Its loop runs only while at least one call or stream is waiting. */
export const createWatchdog = (
  ports: ClientPorts,
  selector: Pick<ReplicaSelector, 'current' | 'suspect'>,
  prober: Prober,
): Watchdog => {
  const waiting = new Map<string, { count: number; lastDataAtMs: number }>();
  let idle = new AbortController();
  let isRunning = false;

  /** Returns the milliseconds until the endpoint is due for a probe, or null if nothing waits for it. */
  const msUntilProbe = (url: string): number | null => {
    const entry = waiting.get(url);
    return entry === undefined ? null : entry.lastDataAtMs + PROBE_EVERY_MS - ports.now();
  };

  const probe = async (url: string, signal: AbortSignal): Promise<void> => {
    const isAlive = await prober.probeWithTimeout(url, '/healthz', { minTimeoutMs: PROBE_TIMEOUT_MS, signal });
    // A call may have been answered while the probe was waiting.
    const isStillQuiet = (msUntilProbe(url) ?? PROBE_EVERY_MS) <= 0;
    if (!isAlive && !signal.aborted && isStillQuiet) await selector.suspect(url, SILENT);
    // Even if no replica responded, the next probe follows after the usual interval.
    resetSilence(url);
  };

  const run = async (): Promise<void> => {
    while (waiting.size > 0) {
      const { signal } = idle;
      const { url } = selector.current();
      const delayMs = msUntilProbe(url) ?? PROBE_EVERY_MS;
      if (delayMs > 0) await ports.sleep(delayMs, signal);
      else await probe(url, signal);
    }
    isRunning = false;
  };

  const resetSilence = (url: string): void => {
    const entry = waiting.get(url);
    if (entry !== undefined) entry.lastDataAtMs = ports.now();
  };

  return Object.freeze({
    watch: (url: string) => {
      if (waiting.size === 0) idle = new AbortController();
      const entry = waiting.get(url) ?? { count: 0, lastDataAtMs: ports.now() };
      entry.count += 1;
      waiting.set(url, entry);
      if (!isRunning) {
        isRunning = true;
        // `run` never rejects: `sleep`, the probes and `suspect` do not.
        void prober.withProbes(run);
      }
      let isStopped = false;
      return {
        recordResponse: () => {
          entry.lastDataAtMs = ports.now();
        },
        stop: () => {
          if (isStopped) return;
          isStopped = true;
          entry.count -= 1;
          if (entry.count === 0) waiting.delete(url);
          // Without a reason, `abort` would create an error with a stack trace after every call of a lone caller.
          if (waiting.size === 0) idle.abort('idle');
        },
      };
    },
  });
};
