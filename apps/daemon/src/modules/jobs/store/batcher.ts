/**
 * Sends batches over a set of lanes. Whenever a lane is free, all work that has accumulated is sent as one transaction.
 */
import type { Lane } from './lane';

export type Batcher = {
  /** Signals that there may be new work. Work from the same event loop iteration is batched together. */
  readonly wake: () => void;
};

/** Creates a batcher. `work.next` returns the next batch or null, and `work.send` must never reject. */
export const createBatcher = <T>(
  lanes: readonly Lane[],
  work: { readonly next: () => T | null; readonly send: (lane: Lane, batch: T) => Promise<void> },
): Batcher => {
  const busy = new Set<Lane>();
  let isScheduled = false;

  const flush = (): void => {
    isScheduled = false;
    for (const lane of lanes) {
      if (busy.has(lane)) continue;
      const batch = work.next();
      if (batch === null) break;
      busy.add(lane);
      // `send` reports results and errors to the callers itself.
      void work.send(lane, batch).finally(() => {
        busy.delete(lane);
        wake();
      });
    }
  };

  const wake = (): void => {
    if (isScheduled) return;
    isScheduled = true;
    setImmediate(flush);
  };

  return { wake };
};
