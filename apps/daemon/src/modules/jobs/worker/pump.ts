/** Sends batches over a few lanes: as soon as one is free, whatever has gathered by then goes as one transaction. */
import type { Lane } from '../store/lane';

export type Pump = {
  /** Something may have gathered. What is added within one turn of the event loop goes together. */
  readonly poke: () => void;
};

/** `next` gives the next batch, null for none; `send` never rejects. */
export const createPump = <T>(
  lanes: readonly Lane[],
  work: { readonly next: () => T | null; readonly send: (lane: Lane, batch: T) => Promise<void> },
): Pump => {
  const busy = new Set<Lane>();
  let isPoked = false;

  const turn = (): void => {
    isPoked = false;
    for (const lane of lanes) {
      if (busy.has(lane)) continue;
      const batch = work.next();
      if (batch === null) break;
      busy.add(lane);
      // `send` settles the callers itself.
      void work.send(lane, batch).finally(() => {
        busy.delete(lane);
        poke();
      });
    }
  };

  const poke = (): void => {
    if (isPoked) return;
    isPoked = true;
    setImmediate(turn);
  };

  return { poke };
};
