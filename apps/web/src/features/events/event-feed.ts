// Pure functions that combine events from the live stream with the paginated event log.

import type { EventsMessage } from '@quorate/core/api/events';
import type { QuorateEvent } from '@quorate/core/events/event';

/** The maximum number of streamed events to keep. Older events are available from the paginated log. */
const MAX_STREAMED_EVENTS = 5_000;

/** Compares events for newest-first order. Event IDs sort by time. */
const byNewest = (a: QuorateEvent, b: QuorateEvent): number => (a.id < b.id ? 1 : a.id > b.id ? -1 : 0);

/**
 * Adds the events of a stream message to the known events, newest first. Returns the same array if none of them is new.
 */
export const applyMessage = (known: readonly QuorateEvent[], message: EventsMessage): readonly QuorateEvent[] => {
  const ids = new Set(known.map(({ id }) => id));
  const added = message.events.filter(({ id }) => !ids.has(id));
  return added.length === 0 ? known : [...added, ...known].sort(byNewest).slice(0, MAX_STREAMED_EVENTS);
};

/** Merges streamed events with the loaded pages, newest first and without duplicates. */
export const mergeEvents = (
  streamed: readonly QuorateEvent[],
  listed: readonly QuorateEvent[],
): readonly QuorateEvent[] => {
  const ids = new Set(listed.map(({ id }) => id));
  const oldest = listed.at(-1)?.id;
  // Skip events that are older than the loaded pages, because a later page will contain them. If no events are loaded,
  // keep all.
  const added = streamed.filter(({ id }) => !ids.has(id) && (oldest === undefined || id > oldest));
  return added.length === 0 ? listed : [...added, ...listed].sort(byNewest);
};
