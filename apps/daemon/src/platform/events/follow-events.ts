/** The log of events as it grows, for readers that come and go: whoever says what was seen last misses nothing and is told nothing twice. */
import type { EventsMessage } from '@quorate/core/api/events';
import { isAppError } from '@quorate/core/errors/app-error';
import { lazyFor } from '@quorate/kit/lazy';
import type { HistoryId } from '../store/history-id';
import type { EventNews, EventsStore } from './store';

/** Events in the first message. */
const PAGE = 50;

/** A message ID is the revision plus a multiple of this number, which names the history. The ID has at most 19 digits. */
const REVISIONS_PER_HISTORY = 10n ** 13n;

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

/**
 * `followEvents` for API clients, which keep a message ID across restores. An ID from another history starts the stream
 * with a `reset`, even if this history has reached the same revision.
 */
export async function* resumeEvents(
  { store, historyId }: { readonly store: Pick<EventsStore, 'page' | 'follow'>; readonly historyId: HistoryId },
  lastEventId: string | null,
  signal: AbortSignal,
): AsyncGenerator<EventsUpdate> {
  const base = BigInt((await historyId(signal)) - 1) * REVISIONS_PER_HISTORY;
  const revision = lastEventId === null ? -1n : BigInt(lastEventId) - base;
  const isSameHistory = revision >= 0n && revision < REVISIONS_PER_HISTORY;
  for await (const { id, message } of followEvents(store, isSameHistory ? String(revision) : null, signal))
    yield { id: String(base + BigInt(id)), message };
}

const updateOf = lazyFor(
  ({ events, revision }: EventNews): EventsUpdate => ({
    id: String(revision),
    message: { kind: 'news', events: [...events] },
  }),
);
