import { setTimeout as sleep } from 'node:timers/promises';
import type { WriteEndpoint } from './write-endpoint';

const TIMEOUT_MS = 5_000;

/** The timing of one write. */
export type SteadyWrite = {
  /** The time for which the write was scheduled, in Unix milliseconds. */
  readonly dueAtMs: number;
  /** The latency, measured from the scheduled time. A failed write counts as the full timeout. */
  readonly tookMs: number;
};
export type SteadyWrites = {
  /** Stops writing, waits for pending writes, and returns the timings of all writes. */
  readonly stop: () => Promise<readonly SteadyWrite[]>;
};

/**
 * Writes at a constant rate, rotating through the endpoints without waiting for responses. Unlike writers that wait for
 * each response, this load neither saturates the CPUs nor eases off when the server is slow.
 */
export const startSteadyWrites = (endpoints: readonly WriteEndpoint[], perSecond: number): SteadyWrites => {
  const stopController = new AbortController();
  const writes: Promise<SteadyWrite>[] = [];
  const write = async (endpoint: WriteEndpoint, dueAt: number): Promise<SteadyWrite> => ({
    dueAtMs: performance.timeOrigin + dueAt,
    tookMs: (await endpoint.write(TIMEOUT_MS)) ? performance.now() - dueAt : TIMEOUT_MS,
  });
  const writing = (async () => {
    const startedAt = performance.now();
    for (let index = 0; !stopController.signal.aborted; index += 1) {
      const dueAt = startedAt + (index * 1_000) / perSecond;
      await sleep(Math.max(0, dueAt - performance.now()));
      const endpoint = endpoints[index % endpoints.length];
      if (endpoint !== undefined) writes.push(write(endpoint, dueAt));
    }
  })();
  return {
    stop: async () => {
      stopController.abort();
      await writing;
      return Promise.all(writes);
    },
  };
};
