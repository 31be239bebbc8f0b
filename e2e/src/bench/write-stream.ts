import { setTimeout as sleep } from 'node:timers/promises';
import { percentile } from './stats';
import type { WriteEndpoint } from './write-endpoint';

export type WriteStream = {
  /**
   * Stops the writers and returns their statistics. A stall is the time between two acknowledgments of the same writer.
   */
  readonly stop: () => Promise<{
    readonly acknowledged: number;
    readonly failed: number;
    readonly longestStallMs: number;
    readonly p99StallMs: number;
  }>;
};

/** The delay between two writes of the same writer. */
const DELAY_MS = 5;

/** Starts one writer per endpoint, which sends writes sequentially. Benchmarks use it to measure write downtime. */
export const startWriteStream = (
  endpoints: readonly WriteEndpoint[],
  options: { readonly timeoutMs: number },
): WriteStream => {
  const stopController = new AbortController();
  let acknowledged = 0;
  let failed = 0;
  const stalls: number[] = [];
  const writers = endpoints.map(async (endpoint) => {
    for (let lastAt = performance.now(); !stopController.signal.aborted;) {
      if (await endpoint.write(options.timeoutMs)) {
        acknowledged += 1;
        stalls.push(performance.now() - lastAt);
        lastAt = performance.now();
      } else failed += 1;
      await sleep(DELAY_MS);
    }
  });
  return {
    stop: async () => {
      stopController.abort();
      await Promise.all(writers);
      return { acknowledged, failed, longestStallMs: Math.max(0, ...stalls), p99StallMs: percentile(stalls, 0.99) };
    },
  };
};
