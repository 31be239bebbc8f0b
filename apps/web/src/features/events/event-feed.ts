import type { EventsMessage } from '@quorate/core/api/events';
import type { QuorateEvent } from '@quorate/core/events/event';

/** What the stream brought is kept up to this many; what is older is in the pages. */
const KEPT = 5_000;

/** Newest first; ids sort by time. */
const byNewest = (a: QuorateEvent, b: QuorateEvent): number => (a.id < b.id ? 1 : a.id > b.id ? -1 : 0);

/** What the stream has brought so far, with one more message. The same array when it brought nothing new. */
export const withMessage = (known: readonly QuorateEvent[], message: EventsMessage): readonly QuorateEvent[] => {
  const ids = new Set(known.map(({ id }) => id));
  const added = message.events.filter(({ id }) => !ids.has(id));
  return added.length === 0 ? known : [...added, ...known].sort(byNewest).slice(0, KEPT);
};

/** Events of the stream and of the pages as one list, each once, newest first. */
export const mergeEvents = (
  streamed: readonly QuorateEvent[],
  listed: readonly QuorateEvent[],
): readonly QuorateEvent[] => {
  const ids = new Set(listed.map(({ id }) => id));
  const oldest = listed.at(-1)?.id;
  // What is older than all pages comes with its page; without pages there is nothing to fit it to.
  const added = streamed.filter(({ id }) => !ids.has(id) && (oldest === undefined || id > oldest));
  return added.length === 0 ? listed : [...added, ...listed].sort(byNewest);
};

/** Those up to the held one, and how many have come since; `heldId` null: nothing is held back. */
export const holdBack = (
  events: readonly QuorateEvent[],
  heldId: string | null,
): { readonly shown: readonly QuorateEvent[]; readonly waiting: number } => {
  if (heldId === null) return { shown: events, waiting: 0 };
  const waiting = events.findIndex(({ id }) => id <= heldId);
  return waiting === -1
    ? { shown: [], waiting: events.length }
    : { shown: waiting === 0 ? events : events.slice(waiting), waiting };
};
