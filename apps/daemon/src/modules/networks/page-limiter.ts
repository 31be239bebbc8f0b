/**
 * Limits the full pages of network state that a replica has in transit. After its restart, a replica may have to send a
 * large network to every node. Without the limit, lease renewals would wait behind hundreds of pages.
 */
import type { Clock } from '@quorate/kit/clock';

export const MAX_PAGES_IN_TRANSIT = 4;
/** A page stops counting after this time, so that nodes that do not respond cannot delay the others. */
export const PAGE_SLOT_MS = 1_000;

/** Returns a function that calls `send` when a slot is free, in the order of the calls, and returns its result. */
export const createPageLimiter = (clock: Pick<Clock, 'sleep'>) => {
  const waiting: (() => void)[] = [];
  let inTransit = 0;
  const release = (): void => {
    const next = waiting.shift();
    if (next === undefined) inTransit -= 1;
    else next();
  };
  return async <T>(send: () => Promise<T>): Promise<T> => {
    if (inTransit < MAX_PAGES_IN_TRANSIT) inTransit += 1;
    else await new Promise<void>((resolve) => waiting.push(resolve));
    const finished = new AbortController();
    clock.sleep(PAGE_SLOT_MS, finished.signal).then(release, release);
    try {
      return await send();
    } finally {
      finished.abort();
    }
  };
};
