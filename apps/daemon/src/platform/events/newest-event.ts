import { followEvents } from './follow-events';
import type { EventsStore } from './store';

/** The id of the newest event, as this replica hears of it. */
export type NewestEvent = {
  readonly id: () => string | null;
  /** The latest time that any event names, in milliseconds since the epoch; null before the first. */
  readonly latestAtMs: () => number | null;
  /** Follows the log until the signal aborts or it cannot be followed (throws as `followEvents`); calls `onNews` after each change. */
  readonly follow: (onNews: () => void, signal: AbortSignal) => Promise<void>;
};

export const createNewestEvent = (store: Pick<EventsStore, 'page' | 'follow'>): NewestEvent => {
  let newest: string | null = null;
  let latestAtMs: number | null = null;
  return {
    id: () => newest,
    latestAtMs: () => latestAtMs,
    follow: async (onNews, signal) => {
      for await (const { message } of followEvents(store, null, signal)) {
        for (const { at } of message.events) latestAtMs = Math.max(latestAtMs ?? 0, Date.parse(at));
        // The newest first when it begins, and in order of writing afterwards. Ids are times: one from the future would be the newest until then.
        const latest = (message.kind === 'reset' ? message.events[0] : message.events.at(-1))?.id ?? newest;
        if (latest === newest) continue;
        newest = latest;
        onNews();
      }
    },
  };
};
