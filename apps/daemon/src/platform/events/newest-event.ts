import { followEvents } from './follow-events';
import type { EventsStore } from './store';

/** Tracks the ID of the newest cluster event that this replica has seen. */
export type NewestEvent = {
  readonly id: () => string | null;
  /** Returns the latest timestamp of any event seen, in Unix milliseconds, or null before the first event. */
  readonly latestAtMs: () => number | null;
  /**
   * Follows the event log until the signal aborts, and calls `onChange` whenever the ID changes. Throws the same errors
   * as `followEvents`.
   */
  readonly follow: (onChange: () => void, signal: AbortSignal) => Promise<void>;
};

/** Creates the tracker. Its values stay null until `follow` is called. */
export const createNewestEvent = (store: Pick<EventsStore, 'page' | 'follow'>): NewestEvent => {
  let newest: string | null = null;
  let latestAtMs: number | null = null;
  return {
    id: () => newest,
    latestAtMs: () => latestAtMs,
    follow: async (onChange, signal) => {
      for await (const { message } of followEvents(store, null, signal)) {
        for (const { at } of message.events) latestAtMs = Math.max(latestAtMs ?? 0, Date.parse(at));
        // A reset is ordered newest first, and later messages are in write order. IDs are not compared, because they
        // contain timestamps, and an event dated in the future would stay the newest until that time.
        const latest = (message.kind === 'reset' ? message.events[0] : message.events.at(-1))?.id ?? newest;
        if (latest === newest) continue;
        newest = latest;
        onChange();
      }
    },
  };
};
