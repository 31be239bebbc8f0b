/**
 * Sends batches over a set of channels. Whenever a channel is free, all work that has accumulated is sent as one
 * transaction.
 */
import type { WriteChannel } from './write-channel';

export type Batcher = {
  /** Signals that there may be new work. Work from the same event loop iteration is batched together. */
  readonly wake: () => void;
};

/** Creates a batcher. `work.next` returns the next batch or null, and `work.send` must never reject. */
export const createBatcher = <T>(
  channels: readonly WriteChannel[],
  work: { readonly next: () => T | null; readonly send: (channel: WriteChannel, batch: T) => Promise<void> },
): Batcher => {
  const busy = new Set<WriteChannel>();
  let isScheduled = false;

  const flush = (): void => {
    isScheduled = false;
    for (const channel of channels) {
      if (busy.has(channel)) continue;
      const batch = work.next();
      if (batch === null) break;
      busy.add(channel);
      // `send` reports results and errors to the callers itself.
      void work.send(channel, batch).finally(() => {
        busy.delete(channel);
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
