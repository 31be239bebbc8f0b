/** The log of events as it grows, for readers that come and go: whoever says what was seen last misses nothing and is told nothing twice. */
import type { EventsMessage } from '@quorate/core/api/events';
import { isAppError } from '@quorate/core/errors/app-error';
import { lazyFor } from '../../kit/lazy';
import type { EventNews, EventsStore } from '../../store/events-store';

/** Events in the first message. */
const PAGE = 50;

export type EventsUpdate = { readonly id: string; readonly message: EventsMessage };

/**
 * The newest events, or what followed `lastEventId` (a revision, known to every replica alike), then each further one as it is written.
 * Begins anew with a `reset` when that revision is compacted, or is one that this store has not reached: it was of another history.
 * Throws NO_QUORUM, LEARNER_READ_ONLY.
 */
export async function* followEvents(
  store: Pick<EventsStore, 'page' | 'follow'>,
  lastEventId: string | null,
  signal: AbortSignal,
): AsyncGenerator<EventsUpdate> {
  let seen = lastEventId === null ? null : BigInt(lastEventId);
  if (seen !== null && seen > (await store.page({ limit: 1 }, signal)).revision) seen = null;
  while (!signal.aborted) {
    if (seen === null) {
      const { events, revision } = await store.page({ limit: PAGE }, signal);
      seen = revision;
      yield { id: String(revision), message: { kind: 'reset', events } };
    }
    try {
      for await (const news of store.follow(seen + 1n, signal)) {
        seen = news.revision;
        yield updateOf(news);
      }
    } catch (error) {
      if (!isAppError(error) || error.data['etcd'] !== 'compacted') throw error;
      seen = null;
    }
  }
}

const updateOf = lazyFor(({ events, revision }: EventNews): EventsUpdate => ({ id: String(revision), message: { kind: 'news', events: [...events] } }));
